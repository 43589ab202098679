# libFuzzer harnesses: every *_fuzz.cpp here becomes a program and a test that runs it for a bounded time from the seeds
# in corpus/NAME. For longer runs call the program by hand: build/asan/bin/NAME_fuzz -max_total_time=3600 FOLDER.
set(CONCERTO_FUZZ_SECONDS 12 CACHE STRING "How long the test of a harness looks for inputs that break it")

if(CONCERTO_HAS_LLD)
  add_link_options(-fuse-ld=lld)
endif()

file(GLOB harnesses CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_fuzz.cpp)
foreach(harness ${harnesses})
  get_filename_component(target ${harness} NAME_WE)
  string(REGEX REPLACE "_fuzz$" "" name ${target})
  add_executable(${target} ${harness})
  concerto_precompile(${target} -O0)
  target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
  target_link_options(${target} PRIVATE -fsanitize=fuzzer)
  target_link_libraries(${target} PRIVATE concerto_config concerto_model concerto_data concerto_base fmt::fmt)
  set(found ${CMAKE_CURRENT_BINARY_DIR}/found/${name})
  file(MAKE_DIRECTORY ${found} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  # Naming each newly reached function would take most of the time, and progress lines would bury a failure in the log.
  add_test(NAME fuzz_${name} COMMAND ${target} -max_total_time=${CONCERTO_FUZZ_SECONDS} -timeout=10 -rss_limit_mb=2048
    -print_funcs=0 -verbosity=0 -print_final_stats=1 -artifact_prefix=${found}/
    ${found} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  set_tests_properties(fuzz_${name} PROPERTIES TIMEOUT 300)
endforeach()

target_link_libraries(store_wire_fuzz PRIVATE concerto_comm_embedded concerto_comm concerto_base)
target_link_libraries(etcd_gateway_fuzz PRIVATE concerto_comm_etcd concerto_base)
target_link_libraries(join_fuzz PRIVATE concerto_comm_tls concerto_comm concerto_base)
target_link_libraries(framing_fuzz PRIVATE concerto_comm concerto_base)
target_link_libraries(peer_message_fuzz PRIVATE concerto_node concerto_base)
foreach(harness serve_fuzz access_fuzz)
  target_link_libraries(${harness} PRIVATE concerto_serve concerto_runtime concerto_comm_audit concerto_comm_tls concerto_comm
    concerto_model concerto_data concerto_base)
endforeach()
