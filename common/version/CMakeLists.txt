# The only object that changes with every commit.
cairn_library(cairn_version SOURCES version.cc)
target_compile_definitions(cairn_version PRIVATE CAIRN_VERSION="${CAIRN_VERSION}" CAIRN_COMMIT="${CAIRN_COMMIT}")
