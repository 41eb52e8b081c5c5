// Producers and readers of one record file. Readers must get each acknowledged record once, whole, in its
// producer's order and at the offset that the producer was told, and never a refused one.
//
// Thread-safety: as Workload.
#pragma once

#include <deque>
#include <optional>
#include <string>

#include "client/records/record_files.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class RecordUser final : public Workload {
 public:
  // With `trims`, a consumer commits each record once, and the file is trimmed behind it.
  RecordUser(const Site* site, bool trims)
      : site_(*site), path_("/" + site->name + "/queue"), trims_(trims) {}

  Status Prepare(const App& app) override;
  void Step(const App& app) override;
  Status Verify(const App& app) override;

 private:
  struct Sent {
    std::string bytes;  // begin with its index in sent_
    Tick began = 0;
    std::optional<uint64_t> offset;
    Tick stored = kNever;  // when it was acknowledged or first read
    Tick synced = kNever;
    bool refused = false;
    bool consumed = false;  // a commit was sent
    bool committed = false;
  };

  void Produce(const App& app, client::RecordWriter& writer, bool sync);
  Status Consume(const App& app);
  void NoteStored(size_t index, uint64_t offset);
  void Fail(size_t index, const std::string& how) const;

  const Site& site_;
  const std::string path_;
  const bool trims_;
  std::deque<Sent> sent_;
};

}  // namespace cairn::sim::service
