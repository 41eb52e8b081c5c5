# Everyday accidents, with real processes: one test for each *_test.cc.
file(GLOB names CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.cc)
list(TRANSFORM names REPLACE "_test\\.cc$" "")
cairn_test_family(accident NAMES ${names} DEPS cairn_cluster_harness TIMEOUT 400 LABELS cluster)
