// Deletes of one object and of many.

#include "common/threads.h"
#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr size_t kDeletingThreads = 16;  // their commits share the master's syncs
constexpr uint64_t kDeletingThreadBytes = 64 << 10;

Status DeleteListed(const Call& call, pugi::xml_node object) {
  const std::string version = TextOf(object.child("VersionId"));
  if (!version.empty() && version != "null")
    return Refuse(kNoSuchVersion, "objects have no version but null");
  Request single;
  for (const auto& [element, header] :
       {std::pair("ETag", "if-match"), std::pair("Size", "x-amz-if-match-size"),
        std::pair("LastModifiedTime", "x-amz-if-match-last-modified-time")}) {
    if (!object.child(element).empty()) single.headers[header] = TextOf(object.child(element));
  }
  CAIRN_ASSIGN_OR_RETURN(const Conditions conditions, ConditionsInRequest(single));
  const ObjectName name{call.name().bucket, TextOf(object.child("Key"))};
  return call.requester().Act({.name = "DeleteObject", .of_version = !version.empty()}, name,
                              [&](const Volume& volume) { return RemoveObject(volume, name, conditions); });
}

std::vector<Status> DeleteAll(Call& call, const std::vector<pugi::xml_node>& objects) {
  std::vector<Status> outcomes(
      objects.size(), Refuse(kServiceUnavailable, "not tried, because another delete failed; try again"));
  std::atomic<size_t> next{0};
  const auto work = [&](const Heartbeat& heartbeat) {
    for (size_t index = next++; index < objects.size(); index = next++) {
      const Status& outcome = outcomes[index] = DeleteListed(call, objects[index]);
      // In an outage each of the rest would wait for its timeout.
      if ((!outcome.ok() && ErrorOf(outcome).http_status >= 500) || !heartbeat().ok()) next = objects.size();
    }
  };
  std::vector<std::thread> helpers(std::min(kDeletingThreads, objects.size()) - 1);
  for (std::thread& helper : helpers) {
    if (call.ReserveMemory(kDeletingThreadBytes).ok()) helper = StartThread([&] { work(Status::Ok); });
  }
  work(call.KeepAlive());
  for (std::thread& helper : helpers) {
    if (helper.joinable()) helper.join();
  }
  return outcomes;
}

}  // namespace

Status DeleteObject(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const Conditions conditions, ConditionsInRequest(call.request()));
  CAIRN_RETURN_IF_ERROR(RemoveObject(call.volume(), call.name(), conditions));
  return call.exchange().Answer(204);
}

Status DeleteObjects(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const pugi::xml_node root, call.ReadXml("Delete"));
  const std::vector<pugi::xml_node> objects(root.children("Object").begin(), root.children("Object").end());
  const auto has_key = [](pugi::xml_node object) {
    const pugi::xml_node key = object.child("Key");
    return !TextOf(key).empty() &&
           key.find_child([](pugi::xml_node piece) { return piece.type() == pugi::node_element; }).empty();
  };
  if (objects.empty() || objects.size() > kMaxPageEntries || !std::ranges::all_of(objects, has_key))
    return Refuse(kMalformedXML, "a Delete has 1 to 1000 objects, each with a key");
  if (Status found = FindObject(call.volume(), call.name()).status(); Is(found, kNoSuchBucket)) return found;
  const std::vector<Status> outcomes = DeleteAll(call, objects);
  const bool quiet = Trim(TextOf(root.child("Quiet"))) == "true";
  XmlWriter xml("DeleteResult");
  for (size_t index = 0; index < objects.size(); ++index) {
    const Status& outcome = outcomes[index];
    if (outcome.ok() && quiet) continue;
    xml.Open(outcome.ok() ? "Deleted" : "Error").Add("Key", TextOf(objects[index].child("Key")));
    if (!outcome.ok()) xml.Add("Code", ErrorOf(outcome).code).Add("Message", MessageOf(outcome));
    xml.Close();
  }
  return call.Answer(xml);
}

}  // namespace cairn::s3
