# Compiles bench/kernels/cuda for the simulated GPU of tests/support/simt, and tests its formulas, its generators and a
# small version of each step.
set(CMAKE_UNITY_BUILD OFF)  # kernels are compiled as their own builds compile them
find_package(GTest REQUIRED)

set(bench ${PROJECT_SOURCE_DIR}/bench/kernels/cuda)
file(GLOB bench_sources CONFIGURE_DEPENDS ${bench}/*.cpp ${bench}/*.cu)
list(REMOVE_ITEM bench_sources ${bench}/target_on_cpu.cpp ${bench}/bench_cuda.cpp)
set_source_files_properties(${bench_sources} PROPERTIES LANGUAGE CXX)
file(GLOB test_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_test.cpp)

add_executable(bench_cuda_test ${test_sources} ${bench_sources})
target_include_directories(bench_cuda_test PRIVATE ${bench} ${PROJECT_SOURCE_DIR}/tests)
target_compile_options(bench_cuda_test PRIVATE -Wno-conversion -Wno-unknown-pragmas)
concerto_precompile(bench_cuda_test)  # as it is optimized, which tests are not
target_link_libraries(bench_cuda_test PRIVATE concerto_kernels_cuda_on_host concerto_kernels_reference concerto_train
  concerto_model concerto_data concerto_base nlohmann_json::nlohmann_json GTest::gmock GTest::gtest_main fmt::fmt)
add_test(NAME bench_cuda COMMAND bench_cuda_test)
set_tests_properties(bench_cuda PROPERTIES TIMEOUT 3000 PROCESSORS 2 COST 900)
if(NOT CONCERTO_LONG_TESTS)  # training until a target is reached takes longer than all else
  set_tests_properties(bench_cuda PROPERTIES ENVIRONMENT "GTEST_FILTER=-*RunsAndFindsItsResultsRight/target")
endif()
