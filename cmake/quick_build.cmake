# Shortens the build of the quick start (CONCERTO_QUICK_BUILD), in addition to the levels that concerto_optimize sets.
if(NOT CONCERTO_QUICK_BUILD OR NOT CMAKE_BUILD_TYPE STREQUAL "Release")
  return()
endif()

foreach(name cluster_train data kernels_reference pipeline recommend)
  target_compile_options(concerto_${name} PRIVATE -O1)
endforeach()
# With the precompiled header, g++ 12 compiles this library at the header's level instead of its own.
set_target_properties(concerto_data PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)

# Moves some sources of a library into one unit that stays fully optimized.
#   concerto_keep_optimized(NAME PLACE... [EXCEPT PLACE...])
function(concerto_keep_optimized name)
  concerto_sources(sources ${ARGN})
  set_source_files_properties(${sources} PROPERTIES HEADER_FILE_ONLY ON)
  list(TRANSFORM sources REPLACE ".+" "#include \"\\0\"\n")
  string(CONCAT includes ${sources})
  set(unit ${PROJECT_BINARY_DIR}/generated/${name}_optimized.cpp)
  file(GENERATE OUTPUT ${unit} CONTENT "${includes}")
  target_sources(concerto_${name} PRIVATE ${unit})
  set_source_files_properties(${unit} PROPERTIES COMPILE_OPTIONS -O3)
endfunction()

concerto_keep_optimized(data src/data/labels src/data/parser src/data/text/ids.cpp src/data/text/parse_number.cpp
  src/data/text/text_fields.cpp src/data/text/times.cpp)
concerto_keep_optimized(pipeline src/pipeline/baselines/item_to_item.cpp)

# The portable kernels take a quarter of the kernels' compile time, and a CPU with AVX2 never chooses them.
if(NOT CMAKE_CROSSCOMPILING)
  include(CheckSourceRuns)
  include(CMakePushCheckState)
  cmake_push_check_state(RESET)
  set(CMAKE_REQUIRED_LIBRARIES PkgConfig::HWY)
  check_source_runs(CXX "#include <hwy/targets.h>\nint main() { return (hwy::SupportedTargets() & HWY_AVX2) == 0; }"
    CONCERTO_HOST_HAS_AVX2)
  cmake_pop_check_state()
endif()
if(CONCERTO_HOST_HAS_AVX2)
  target_compile_definitions(concerto_kernels_cpu PRIVATE HWY_BASELINE_TARGETS=HWY_AVX2)
endif()
