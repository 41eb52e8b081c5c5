set(hot_protos types session cluster rebalance log state replicated_log etcd identity security volumes quota snapshots
               snapshot_ops mirrors staging transactions feed compare objects handover cold activity settings)
set(cold_protos admin machines masters recovery)
foreach(name ${hot_protos} ${cold_protos})
  set(base ${CMAKE_BINARY_DIR}/generated/proto/cairn/${name})
  add_custom_command(
    OUTPUT ${base}.pb.cc ${base}.pb.h ${base}.grpc.pb.cc ${base}.grpc.pb.h
    COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/generated
    COMMAND ${CAIRN_PROTOC} -I ${CMAKE_SOURCE_DIR} --cpp_out=${CMAKE_BINARY_DIR}/generated
            --grpc_out=${CMAKE_BINARY_DIR}/generated --plugin=protoc-gen-grpc=${CAIRN_GRPC_PLUGIN}
            ${CMAKE_SOURCE_DIR}/proto/cairn/${name}.proto
    DEPENDS ${CMAKE_SOURCE_DIR}/proto/cairn/types.proto ${CMAKE_SOURCE_DIR}/proto/cairn/session.proto
            ${CMAKE_SOURCE_DIR}/proto/cairn/state.proto ${CMAKE_SOURCE_DIR}/proto/cairn/cluster.proto
            ${CMAKE_SOURCE_DIR}/proto/cairn/rebalance.proto ${CMAKE_SOURCE_DIR}/proto/cairn/recovery.proto
            ${CMAKE_SOURCE_DIR}/proto/cairn/${name}.proto)
  list(APPEND pb_sources ${base}.pb.cc)
  if(name IN_LIST cold_protos AND CAIRN_MOLD)
    set_source_files_properties(${base}.pb.cc PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-Og>
                                SKIP_PRECOMPILE_HEADERS ON)  # those hold for one level of optimization
  endif()
endforeach()

# Only the master speaks to etcd, so these messages stay out of the other programs.
list(FILTER pb_sources EXCLUDE REGEX "/etcd\\.pb\\.cc$")
add_library(cairn_etcd_proto STATIC ${CMAKE_BINARY_DIR}/generated/proto/cairn/etcd.pb.cc)
target_link_libraries(cairn_etcd_proto PUBLIC cairn_proto)
set_target_properties(cairn_etcd_proto PROPERTIES UNITY_BUILD OFF)  # scripts/lint finds generated sources by name

# Messages only; the gRPC stubs (whose headers are expensive to include) are a library of their own.
add_library(cairn_proto STATIC ${pb_sources})
set_target_properties(cairn_proto PROPERTIES UNITY_BUILD OFF)  # protoc gives the tables of every file the same names
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  target_precompile_headers(cairn_proto PRIVATE
    <google/protobuf/extension_set.h> <google/protobuf/map_field_inl.h> <google/protobuf/wire_format.h>)
endif()
target_include_directories(cairn_proto PUBLIC ${CMAKE_BINARY_DIR}/generated)
target_link_libraries(cairn_proto PUBLIC protobuf::libprotobuf Threads::Threads)
# scripts/sanitize leaves generated code as it ships, so ccache has it already. The presets sanitize it.
if(CAIRN_SANITIZE AND NOT CMAKE_BUILD_TYPE STREQUAL "Release")
  target_link_libraries(cairn_proto PRIVATE cairn_flags)
  target_link_libraries(cairn_etcd_proto PRIVATE cairn_flags)
endif()
add_library(cairn_grpc STATIC ${CMAKE_BINARY_DIR}/generated/proto/cairn/admin.grpc.pb.cc
                              ${CMAKE_BINARY_DIR}/generated/proto/cairn/masters.grpc.pb.cc)
target_link_libraries(cairn_grpc PUBLIC cairn_proto PkgConfig::grpcpp)
cairn_optimize(cairn_grpc cold)

# Only cairn-csi speaks these. It routes the calls itself, so there are no stubs.
foreach(name csi registration)
  set(base ${CMAKE_BINARY_DIR}/generated/proto/kubernetes/${name})
  add_custom_command(
    OUTPUT ${base}.pb.cc ${base}.pb.h
    COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/generated
    COMMAND ${CAIRN_PROTOC} -I ${CMAKE_SOURCE_DIR} --cpp_out=${CMAKE_BINARY_DIR}/generated ${CMAKE_SOURCE_DIR}/proto/kubernetes/${name}.proto
    DEPENDS ${CMAKE_SOURCE_DIR}/proto/kubernetes/${name}.proto)
  list(APPEND kubernetes_sources ${base}.pb.cc)
endforeach()
add_library(cairn_csi_proto STATIC ${kubernetes_sources})
target_link_libraries(cairn_csi_proto PUBLIC cairn_proto)
set_target_properties(cairn_csi_proto PROPERTIES UNITY_BUILD OFF)
