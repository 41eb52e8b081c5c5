if(CMAKE_UNITY_BUILD)
  add_test(NAME unity_names_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_names.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
endif()
