# cmake -D SOURCE=a_test.cc -D OUTPUT=copy.cc -P ScopeTestSource.cmake
# Copies a test with its unnamed namespace inside one that is named after the file, so that the files of a
# batch cannot see each other's helpers. Messages and debuggers still show the original's name and lines.
file(READ ${SOURCE} text)
get_filename_component(stem ${SOURCE} NAME_WE)
string(FIND "${text}" "\n}  // namespace\n" end)
string(FIND "${text}" "\nTEST" last_case REVERSE)
if(last_case GREATER end)
  message(FATAL_ERROR "${SOURCE}: put all cases in one unnamed namespace that ends with '}  // namespace'")
endif()
string(REPLACE "\nnamespace {\n" "\nnamespace ${stem}_cc { namespace {\n" text "${text}")
string(REPLACE "\n}  // namespace\n" "\n} }\n" text "${text}")
file(WRITE ${OUTPUT} "#line 1 \"${SOURCE}\"\n${text}")
