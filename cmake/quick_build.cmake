# Shortens the build of the quick start (CONCERTO_QUICK_BUILD), in addition to the levels that concerto_optimize sets.
if(NOT CONCERTO_QUICK_BUILD OR NOT CMAKE_BUILD_TYPE STREQUAL "Release")
  return()
endif()

concerto_precompile(concerto_data -O1)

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
  set_source_files_properties(${unit} PROPERTIES COMPILE_OPTIONS -O3 SKIP_PRECOMPILE_HEADERS ON)
endfunction()

concerto_keep_optimized(data src/data/labels src/data/parser src/data/text/ids.cpp src/data/text/parse_number.cpp
  src/data/text/text_fields.cpp src/data/text/times/times.cpp src/data/text/times/time_columns.cpp
  src/data/text/missing.cpp src/data/table/cells.cpp src/data/dataset src/data/timeline src/data/times
  src/data/outliers/saturation.cpp src/data/bytes/parts/parts_source.cpp src/data/spill src/data/team)
concerto_keep_optimized(pipeline src/pipeline/baselines/item_to_item.cpp)
concerto_keep_optimized(recommend src/recommend/adjust/cold_exposure.cpp)
