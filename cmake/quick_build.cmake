# Shortens the build of the quick start (CONCERTO_QUICK_BUILD), in addition to the levels that concerto_optimize sets.
if(NOT CONCERTO_QUICK_BUILD OR NOT CMAKE_BUILD_TYPE STREQUAL "Release")
  return()
endif()

concerto_precompile(concerto_table -O1)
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

concerto_keep_optimized(table src/table/labels src/table/parser src/table/text/ids.cpp src/table/text/parse_number.cpp
  src/table/text/text_fields.cpp src/table/text/times.cpp src/table/text/time_columns.cpp src/table/text/missing.cpp
  src/table/typed/cells.cpp src/table/bytes/json_lines.cpp src/table/bytes/parts_source.cpp)
concerto_keep_optimized(data src/data/build src/data/times src/data/outliers/saturation.cpp
  src/data/extended_ids.cpp src/data/own_users.cpp src/data/pair_hash.cpp src/data/pair_sample.cpp)
concerto_keep_optimized(run src/run/baselines/item_to_item.cpp)
concerto_keep_optimized(recommend src/recommend/adjust/cold_exposure.cpp)
