# The Python package, the examples, and the library's promises under kills.
foreach(name examples faults package)
  add_test(NAME python_${name}_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py $<TARGET_FILE_DIR:cairn>)
  set_tests_properties(python_${name}_test PROPERTIES TIMEOUT 500 SKIP_RETURN_CODE 77 LABELS cluster
                                                      ENVIRONMENT "CAIRN_SANITIZE=${CAIRN_SANITIZE}")
endforeach()
if(NOT CAIRN_SANITIZE)
  foreach(name fsspec interrupts queues)
    cairn_pytest(python_${name}_test test_${name}.py TIMEOUT 500 LABELS cluster)
  endforeach()
endif()
