// The XML of requests and answers.
//
// Thread-safety: one thread per document.
#pragma once

#include <memory>
#include <pugixml.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn::s3 {

inline constexpr size_t kMaxXmlBytes = 4 << 20;
inline constexpr std::string_view kXmlDeclaration = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

// MalformedXML unless its one root has this name. Entities of a DOCTYPE are never expanded.
Result<std::unique_ptr<pugi::xml_document>> ParseXml(std::string_view text, std::string_view root);
// All text of the element, also when comments or CDATA sections divide it.
std::string TextOf(pugi::xml_node element);
// MalformedXML if the element has text, or other children than those named, which are separated by spaces.
Status CheckChildren(pugi::xml_node element, std::string_view single, std::string_view repeated = "");

// Writes as it goes, since a listing needs no tree.
class XmlWriter {
 public:
  explicit XmlWriter(std::string_view root);

  XmlWriter& Open(std::string_view name);
  XmlWriter& Close();
  XmlWriter& Add(std::string_view name, std::string_view text);
  XmlWriter& Add(std::string_view name, uint64_t number) { return Add(name, std::to_string(number)); }
  XmlWriter& AddFlag(std::string_view name, bool flag) { return Add(name, flag ? "true" : "false"); }
  // Closes what is open. Without the declaration.
  std::string Finish();

 private:
  std::string text_;
  std::vector<std::string> open_;
};

}  // namespace cairn::s3
