# Every library comes from Debian's packages (scripts/install-packages lists them); nothing is vendored or downloaded.
# A minimum version is that of Debian 12, the oldest that is tested, unless a comment gives a reason.
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(OpenSSL 3.0 REQUIRED)
find_package(Protobuf 3.21 REQUIRED)
find_package(GTest 1.12 REQUIRED)
find_package(benchmark REQUIRED)
find_package(fmt 9.1 REQUIRED)
find_package(nlohmann_json 3.11 REQUIRED)
find_package(spdlog REQUIRED)
find_package(Boost 1.74 CONFIG REQUIRED)
find_package(pugixml 1.13 REQUIRED)
find_package(RocksDB REQUIRED)
# In find_package, a version would also refuse their later major versions.
function(cairn_require_version package minimum)
  if(${package}_VERSION VERSION_LESS minimum)
    message(FATAL_ERROR "Cairn needs ${package} ${minimum} or later, but found ${${package}_VERSION}")
  endif()
endfunction()
cairn_require_version(RocksDB 7.8)
cairn_require_version(spdlog 1.10)
add_library(cairn_rocksdb INTERFACE)
if(CAIRN_SANITIZE)
  # What they are not to report of it is told by the name of its library.
  target_link_libraries(cairn_rocksdb INTERFACE RocksDB::rocksdb-shared)
else()
  # Its archive (docs/development/building.md). RocksDB::rocksdb itself names targets that Debian does not have.
  get_target_property(rocksdb_archive RocksDB::rocksdb LOCATION)
  target_link_libraries(cairn_rocksdb INTERFACE ${rocksdb_archive} snappy z bz2 lz4 zstd Threads::Threads)
endif()
# pkg-config needs seconds to walk gRPC's dependencies, and pkg_check_modules would ask it a dozen times.
if(NOT CAIRN_GRPC_FLAGS)
  execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --cflags --libs "grpc++ >= 1.51" OUTPUT_VARIABLE flags
                  OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  set(CAIRN_GRPC_FLAGS "${flags}" CACHE INTERNAL "")
endif()
separate_arguments(grpc_libraries UNIX_COMMAND "${CAIRN_GRPC_FLAGS}")
list(REMOVE_DUPLICATES grpc_libraries)
set(grpc_options ${grpc_libraries})
list(FILTER grpc_options INCLUDE REGEX "^-[DI]")
list(FILTER grpc_libraries INCLUDE REGEX "^-[lL]")
add_library(PkgConfig::grpcpp INTERFACE IMPORTED GLOBAL)
target_compile_options(PkgConfig::grpcpp INTERFACE ${grpc_options} -Wno-cpp)  # Debian 12's Abseil includes <ciso646>
target_link_libraries(PkgConfig::grpcpp INTERFACE ${grpc_libraries})
pkg_check_modules(httplib REQUIRED IMPORTED_TARGET GLOBAL cpp-httplib>=0.11)
find_package(prometheus-cpp REQUIRED)
pkg_check_modules(fuse3 REQUIRED IMPORTED_TARGET GLOBAL fuse3>=3.13)  # for fuse_session_custom_io
pkg_check_modules(tcmalloc REQUIRED IMPORTED_TARGET GLOBAL libtcmalloc_minimal)
pkg_check_modules(isal REQUIRED IMPORTED_TARGET GLOBAL libisal>=2.30)
pkg_check_modules(libzstd REQUIRED IMPORTED_TARGET GLOBAL libzstd>=1.5)  # RocksDB uses the variables zstd_*
find_program(CAIRN_PROTOC protoc REQUIRED)
find_program(CAIRN_GRPC_PLUGIN grpc_cpp_plugin REQUIRED)
