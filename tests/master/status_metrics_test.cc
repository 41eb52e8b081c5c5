#include "master/service/status_metrics.h"

#include <gtest/gtest.h>

#include "common/metrics/metrics.h"
#include "tests/master/fakes.h"

namespace cairn::master {
namespace {

// To wait for it anew for every gauge would take longer than any scrape may.
TEST(StatusMetricsTest, ABusyCoreIsAskedOncePerScrape) {
  Harness h;
  metrics::Registry registry;
  const StatusMetrics status(registry, &h.core().inbox(), &h.core().parts().status_admin);
  const size_t before = h.core().inbox().size();
  (void)registry.Text();
  EXPECT_EQ(h.core().inbox().size(), before + 1);
}

}  // namespace
}  // namespace cairn::master
