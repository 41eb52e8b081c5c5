// A view of the metadata whose lists of chunks end as soon as nobody waits for the result. A walk over a
// large cluster would otherwise hold up other commands, and the master's shutdown, for many minutes.
//
// Thread-safety: as the reader.
#pragma once

#include <functional>

#include "master/store/meta_store.h"

namespace cairn::master {

class AbandonableReader final : public MetaReader {
 public:
  // Once `abandoned` is true it stays true, and the result must not be used.
  AbandonableReader(std::unique_ptr<MetaReader> reader, std::function<bool()> abandoned)
      : reader_(std::move(reader)), abandoned_(std::move(abandoned)) {}

  std::optional<std::string> Get(Family family, std::string_view key) const override {
    return reader_->Get(family, key);
  }
  std::unique_ptr<MetaIterator> Scan(Family family, std::string_view lower,
                                     std::string_view upper) const override {
    const bool ends = (family == Family::kChunks || family == Family::kServerChunks ||
                       family == Family::kDentries || family == Family::kDirIndex) &&
                      abandoned_();
    return ends ? reader_->Scan(family, "-", "-") : reader_->Scan(family, lower, upper);
  }
  Status status() const override { return reader_->status(); }

 private:
  const std::unique_ptr<MetaReader> reader_;
  const std::function<bool()> abandoned_;
};

}  // namespace cairn::master
