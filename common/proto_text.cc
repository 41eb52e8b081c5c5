#include "common/proto_text.h"

#include <google/protobuf/message.h>
#include <google/protobuf/util/json_util.h>

#include <vector>

#include "common/check.h"

namespace cairn {

void RewriteStrings(google::protobuf::Message& message, std::string (*rewrite)(std::string_view)) {
  using google::protobuf::FieldDescriptor;
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    const bool nested = field->type() == FieldDescriptor::TYPE_MESSAGE;
    if (!nested && field->type() != FieldDescriptor::TYPE_STRING) continue;
    if (field->is_repeated()) {
      for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
        if (nested) {
          RewriteStrings(*reflection.MutableRepeatedMessage(&message, field, i), rewrite);
        } else {
          reflection.SetRepeatedString(&message, field, i,
                                       rewrite(reflection.GetRepeatedString(message, field, i)));
        }
      }
    } else if (nested) {
      RewriteStrings(*reflection.MutableMessage(&message, field), rewrite);
    } else {
      reflection.SetString(&message, field, rewrite(reflection.GetString(message, field)));
    }
  }
}

std::string MessageJson(const google::protobuf::Message& message) {
  google::protobuf::util::JsonPrintOptions options;
  options.always_print_primitive_fields = true;
  options.preserve_proto_field_names = true;
  std::string text;
  const auto printed = google::protobuf::util::MessageToJsonString(message, &text, options);
  CAIRN_CHECK(printed.ok(), "a message of our own has no JSON form");
  return text;
}

}  // namespace cairn
