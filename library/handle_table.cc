#include "library/handle_table.h"

#include <string>
#include <utility>

namespace cairn::library {
namespace {

// Far above the file descriptors and counts that a program might pass by mistake.
constexpr int64_t kFirstHandle = 1'000'000'001;

Status WrongHandle(int64_t handle, const std::string& why) {
  return {StatusCode::kBadHandle, "handle " + std::to_string(handle) + " " + why};
}

}  // namespace

HandleTable*& HandleTable::Current() {
  static auto* table = new HandleTable(kFirstHandle);
  return table;
}

HandleTable& HandleTable::Get() { return *Current(); }

void HandleTable::StartOver() { Current() = new HandleTable(Get().next_); }

int64_t HandleTable::Add(std::unique_ptr<Object> object) {
  const MutexLock lock(mu_);
  return objects_.emplace(next_++, std::move(object)).first->first;
}

Result<Object*> HandleTable::Find(int64_t handle) {
  const auto found = objects_.find(handle);
  if (found != objects_.end() && !found->second->closing()) return found->second.get();
  if (handle < kFirstHandle || handle >= next_) return WrongHandle(handle, "was never opened");
  if (handle < first_) return WrongHandle(handle, "belongs to the parent process; connect again after fork");
  return WrongHandle(handle, "is closed, or its connection is");
}

Result<Object*> HandleTable::Enter(int64_t handle, std::string_view kind) {
  const MutexLock lock(mu_);
  CAIRN_ASSIGN_OR_RETURN(Object* const object, Find(handle));
  if (object->kind_ != kind) {
    return WrongHandle(handle,
                       "is " + std::string(object->kind_) + ", but this call needs " + std::string(kind));
  }
  for (Object* used = object; used != nullptr; used = used->owner_) ++used->calls_;
  return object;
}

void HandleTable::Leave(Object* object) {
  const MutexLock lock(mu_);
  for (Object* used = object; used != nullptr; used = used->owner_) --used->calls_;
  if (object->closing()) left_.NotifyAll();
}

std::vector<int64_t> HandleTable::OwnedBy(const Object* owner) {
  std::vector<int64_t> handles;
  for (const auto& [handle, object] : objects_) {
    if (object->owner_ == owner) handles.push_back(handle);
  }
  return handles;
}

std::vector<int64_t> HandleTable::Connections() {
  const MutexLock lock(mu_);
  return OwnedBy(nullptr);
}

Status HandleTable::Close(int64_t handle) {
  Entered owner;  // outlives what it owns
  std::vector<std::unique_ptr<Object>> closed;
  {
    const MutexLock lock(mu_);
    CAIRN_ASSIGN_OR_RETURN(Object* const object, Find(handle));
    object->closing_ = true;
    owner.reset(object->owner_);
    if (owner) ++owner->calls_;
    while (object->calls_ > 0) left_.Wait(mu_);
    std::vector<int64_t> handles = owner ? std::vector<int64_t>() : OwnedBy(object);
    handles.push_back(handle);
    closed.reserve(handles.size());
    for (const int64_t each : handles) closed.push_back(std::move(objects_.extract(each).mapped()));
  }
  Status first;
  for (std::unique_ptr<Object>& object : closed) {
    Status status = object->Finish();
    if (first.ok()) first = std::move(status);
    object.reset();
  }
  return first;
}

}  // namespace cairn::library
