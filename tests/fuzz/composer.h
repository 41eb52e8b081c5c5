// Composes messages of any type that are well formed and senseless: for each field nothing, a number at the edge of something, or one that
// was seen before (an inode, a lease, a chunk), because most nonsense is refused by the first look at an id.
//
// A run is decided by its seed alone, or by the bytes that a coverage-guided fuzzer gives for its choices. Thread-safety: none.
#pragma once

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <random>
#include <span>
#include <string>
#include <vector>

namespace cairn::fuzz {

class Composer {
 public:
  explicit Composer(uint64_t seed) : random_(seed) {}

  // Each choice takes a byte or two; when they are used up, the choices are those of a seed.
  explicit Composer(std::span<const uint8_t> choices) : choices_(choices), random_(0) {}

  uint64_t Below(uint64_t bound) {
    if (bound == 0) return 0;
    if (choices_.empty()) return random_() % bound;
    uint64_t value = 0;
    for (const uint8_t byte : Take(bound > 256 ? 2 : 1)) value = value << 8 | byte;
    return value % bound;
  }
  // The next of the given bytes, at most so many.
  std::span<const uint8_t> Take(size_t count) {
    const auto taken = choices_.first(std::min(count, choices_.size()));
    choices_ = choices_.subspan(taken.size());
    return taken;
  }
  bool used_up() const { return choices_.empty(); }

  // Numbers and bytes of this message are used in later ones.
  void Learn(const google::protobuf::Message& message) {
    const auto* reflection = message.GetReflection();
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    reflection->ListFields(message, &fields);
    for (const auto* field : fields) {
      const int count = field->is_repeated() ? reflection->FieldSize(message, field) : 1;
      for (int i = 0; i < count; ++i) {
        switch (field->cpp_type()) {
          case google::protobuf::FieldDescriptor::CPPTYPE_UINT64:
            Keep(&numbers_, field->is_repeated() ? reflection->GetRepeatedUInt64(message, field, i)
                                                 : reflection->GetUInt64(message, field));
            break;
          case google::protobuf::FieldDescriptor::CPPTYPE_STRING:
            Keep(&texts_, field->is_repeated() ? reflection->GetRepeatedString(message, field, i)
                                               : reflection->GetString(message, field));
            break;
          case google::protobuf::FieldDescriptor::CPPTYPE_MESSAGE:
            Learn(field->is_repeated() ? reflection->GetRepeatedMessage(message, field, i)
                                       : reflection->GetMessage(message, field));
            break;
          default:
            break;
        }
      }
    }
  }

  void Fill(google::protobuf::Message* message, int depth = 0) {
    const auto* descriptor = message->GetDescriptor();
    for (int i = 0; i < descriptor->field_count(); ++i) {
      const auto* field = descriptor->field(i);
      if (field->real_containing_oneof() != nullptr) continue;
      if (field->is_repeated()) {
        const uint64_t count = Below(4) != 0 ? Below(3) : Below(50) == 0 ? 3000 : Below(8);
        for (uint64_t n = 0; n < count && (depth < 4 || n < 2); ++n) Set(message, field, depth);
      } else if (Below(4) != 0) {
        Set(message, field, depth);
      }
    }
    for (int i = 0; i < descriptor->real_oneof_decl_count(); ++i) {
      const auto* one_of = descriptor->oneof_decl(i);
      if (Below(100) != 0) Set(message, one_of->field(static_cast<int>(Below(static_cast<uint64_t>(one_of->field_count())))), depth);
    }
  }

 private:
  static constexpr size_t kKept = 200;

  template <typename Value>
  void Keep(std::vector<Value>* values, Value value) {
    if (values->size() < kKept) {
      values->push_back(std::move(value));
    } else {
      (*values)[Below(kKept)] = std::move(value);
    }
  }

  uint64_t Number() {
    static constexpr uint64_t kEdges[] = {0, 1, 2, 3, 4, 7, 8, 0xfff, 0x1000, 0xffff, 0x10000, 64u << 20, 0x7fffffff, 0x80000000, 0xffffffff,
                                          0x100000000, uint64_t{1} << 40, 0x7fffffffffffffff, 0x8000000000000000, 0xffffffffffffffff};
    if (!numbers_.empty() && Below(3) != 0) return numbers_[Below(numbers_.size())] + (Below(10) == 0 ? Below(3) - 1 : 0);
    return kEdges[Below(std::size(kEdges))];
  }

  std::string Text() {
    static const std::string kTexts[] = {"", "a", "b", "c", "d", ".", "..", "a/b", std::string("a\0b", 3), "\xff\xfe", "user.x", "system.posix_acl_access",
                                         std::string(255, 'n'), std::string(256, 'n'), std::string(5000, 'n')};
    if (!texts_.empty() && Below(3) == 0) {
      std::string text = texts_[Below(texts_.size())];
      if (!text.empty() && Below(2) == 0) text[Below(text.size())] = static_cast<char>(Below(256));
      return text;
    }
    return kTexts[Below(std::size(kTexts))];
  }

  void Set(google::protobuf::Message* message, const google::protobuf::FieldDescriptor* field, int depth) {
    using Field = google::protobuf::FieldDescriptor;
    const auto* reflection = message->GetReflection();
    const auto put = [&](auto set, auto add, auto value) {
      if (field->is_repeated()) {
        (reflection->*add)(message, field, value);
      } else {
        (reflection->*set)(message, field, value);
      }
    };
    using Reflection = google::protobuf::Reflection;
    switch (field->cpp_type()) {
      case Field::CPPTYPE_UINT64:
        return put(&Reflection::SetUInt64, &Reflection::AddUInt64, Number());
      case Field::CPPTYPE_INT64:
        return put(&Reflection::SetInt64, &Reflection::AddInt64, static_cast<int64_t>(Number()));
      case Field::CPPTYPE_UINT32:
        return put(&Reflection::SetUInt32, &Reflection::AddUInt32, static_cast<uint32_t>(Number()));
      case Field::CPPTYPE_INT32:
        return put(&Reflection::SetInt32, &Reflection::AddInt32, static_cast<int32_t>(Number()));
      case Field::CPPTYPE_BOOL:
        return put(&Reflection::SetBool, &Reflection::AddBool, Below(2) == 0);
      case Field::CPPTYPE_DOUBLE:
        return put(&Reflection::SetDouble, &Reflection::AddDouble, static_cast<double>(Number()));
      case Field::CPPTYPE_FLOAT:
        return put(&Reflection::SetFloat, &Reflection::AddFloat, static_cast<float>(Number()));
      case Field::CPPTYPE_ENUM:  // also values that do not exist
        return put(&Reflection::SetEnumValue, &Reflection::AddEnumValue, static_cast<int>(Below(static_cast<uint64_t>(field->enum_type()->value_count()) + 1)));
      case Field::CPPTYPE_STRING: {
        std::string text = Text();
        if (field->type() == Field::TYPE_STRING) {  // the parser refuses others before anybody sees them
          for (char& each : text) each = static_cast<char>(each & 0x7f);
        }
        if (field->is_repeated()) return reflection->AddString(message, field, text);
        return reflection->SetString(message, field, text);
      }
      case Field::CPPTYPE_MESSAGE:
        if (depth > 6) return;
        return Fill(field->is_repeated() ? reflection->AddMessage(message, field) : reflection->MutableMessage(message, field), depth + 1);
    }
  }

  std::span<const uint8_t> choices_;
  std::mt19937_64 random_;
  std::vector<uint64_t> numbers_;
  std::vector<std::string> texts_;
};

}  // namespace cairn::fuzz
