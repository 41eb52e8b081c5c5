#include "s3/wire/xml.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/escape.h"
#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

// Each takes 64 bytes or so in memory. 10,000 parts have 80,000 tags.
constexpr ptrdiff_t kMaxXmlMarks = 150'000;

// The parser would end a text at a NUL, and so name another key.
bool HasBadReference(std::string_view text) {
  for (size_t at = text.find("&#"); at != std::string_view::npos; at = text.find("&#", at + 1)) {
    const std::string_view digits = text.substr(at + 2, text.find(';', at) - at - 2);
    const uint64_t code =
        (digits.starts_with('x') ? ParseNumber(digits.substr(1), 16) : ParseNumber(digits)).value_or(0);
    if (code == 0 || code > 0x10ffff) return true;
  }
  return text.find('\0') != std::string_view::npos;
}

}  // namespace

Result<std::unique_ptr<pugi::xml_document>> ParseXml(std::string_view text, std::string_view root) {
  if (std::ranges::count(text, '<') + std::ranges::count(text, '"') / 2 + std::ranges::count(text, '\'') / 2 >
      kMaxXmlMarks)
    return Refuse(kMalformedXML, "the document has too many elements");
  if (HasBadReference(text))
    return Refuse(kMalformedXML, "the document has a NUL or a wrong character reference");
  auto document = std::make_unique<pugi::xml_document>();
  // Line ends stay as they are: they may be part of a key.
  const auto parsed = document->load_buffer(text.data(), text.size(),
                                            pugi::parse_cdata | pugi::parse_escapes | pugi::parse_ws_pcdata,
                                            pugi::encoding_utf8);
  if (!parsed)
    return Refuse(kMalformedXML, fmt::format("{} at byte {}", parsed.description(), parsed.offset));
  if (document->document_element().name() != root || !document->document_element().next_sibling().empty())
    return Refuse(kMalformedXML, fmt::format("the document must be one <{}>", root));
  return document;
}

std::string TextOf(pugi::xml_node element) {
  std::string text;
  for (const pugi::xml_node piece : element.children()) text += piece.value();
  return text;
}

Status CheckChildren(pugi::xml_node element, std::string_view single, std::string_view repeated) {
  for (const pugi::xml_node child : element.children()) {
    const bool fits = child.type() != pugi::node_element
                          ? Trim(child.value(), " \t\r\n").empty()
                          : Among(repeated, child.name()) ||
                                (Among(single, child.name()) && child.next_sibling(child.name()).empty());
    if (!fits)
      return Refuse(kMalformedXML,
                    fmt::format("{} is repeated or out of place in <{}>",
                                QuoteInput(std::string(child.name()) + child.value()), element.name()));
  }
  return Status::Ok();
}

XmlWriter::XmlWriter(std::string_view root) {
  Open(Among("Error PostResponse", root)
           ? std::string(root)
           : fmt::format(R"({} xmlns="http://s3.amazonaws.com/doc/2006-03-01/")", root));
}

XmlWriter& XmlWriter::Open(std::string_view name) {
  text_.append("<").append(name).append(">");
  open_.emplace_back(name.substr(0, name.find(' ')));
  return *this;
}

XmlWriter& XmlWriter::Close() {
  text_.append("</").append(open_.back()).append(">");
  open_.pop_back();
  return *this;
}

XmlWriter& XmlWriter::Add(std::string_view name, std::string_view text) {
  Open(name);
  for (const char c : EscapeInvalidUtf8(text)) {
    if (c == '<') {
      text_ += "&lt;";
    } else if (c == '>') {
      text_ += "&gt;";
    } else if (c == '&') {
      text_ += "&amp;";
    } else if (static_cast<unsigned char>(c) < ' ') {
      text_ += fmt::format("&#{};", static_cast<int>(c));
    } else {
      text_ += c;
    }
  }
  return Close();
}

std::string XmlWriter::Finish() {
  while (!open_.empty()) Close();
  return std::move(text_);
}

}  // namespace cairn::s3
