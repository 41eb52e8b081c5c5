cairn_test(faults_sweep_test SOURCES sweep_test.cc DEPS cairn_cli cairn_client cairn_cluster_harness TIMEOUT 7200 LABELS cluster)
add_dependencies(faults_sweep_test cairn cairn-master cairn-chunkserver)

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS faulty_libc.h)
file(STRINGS faulty_libc.h wrapped REGEX "^CAIRN_WRAP")
list(TRANSFORM wrapped REPLACE "^CAIRN_WRAP.([a-z0-9]+),.*" "LINKER:--wrap=\\1")
target_link_options(faults_sweep_test PRIVATE ${wrapped})
