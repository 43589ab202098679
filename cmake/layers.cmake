# Defines how the static libraries of Concerto are compiled: shared flags, precompiled headers, unity builds and
# optimization levels.

# Vendor headers are system headers, so they produce no warnings.
add_library(concerto_flags INTERFACE)
target_include_directories(concerto_flags INTERFACE ${PROJECT_SOURCE_DIR}/include ${PROJECT_SOURCE_DIR}/src)
if(CMAKE_UNITY_BUILD AND (CONCERTO_BUILD_TESTS OR CONCERTO_QUICK_BUILD))
  # g++ collects no garbage below 1 GiB, which saves about a tenth of its time and costs about 300 MiB for each process.
  target_compile_options(concerto_flags INTERFACE $<$<COMPILE_LANG_AND_ID:CXX,GNU>:--param=ggc-min-heapsize=1048576>)
endif()
# Looking for warnings takes time, so a quick build does it only if they are errors.
set(looks_for_warnings $<OR:$<BOOL:${CONCERTO_WARNINGS_AS_ERRORS}>,$<NOT:$<BOOL:${CONCERTO_QUICK_BUILD}>>>)
target_compile_options(concerto_flags INTERFACE
  $<$<COMPILE_LANGUAGE:CXX>:-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=>  # messages of bugs name files of the project
  $<$<AND:$<COMPILE_LANGUAGE:CXX>,${looks_for_warnings}>:-Wall -Wextra -Wpedantic -Wshadow -Wconversion
  -Wno-sign-conversion -Wnon-virtual-dtor -Woverloaded-virtual -Wcast-qual>
  # Nothing reads errno after mathematics: square roots may be instructions.
  $<$<COMPILE_LANGUAGE:CXX>:-fno-math-errno>
  # Functions of position independent code may be inlined: nobody replaces them.
  $<$<COMPILE_LANGUAGE:CXX>:-fno-semantic-interposition>
  # Programs are compiled like archives, whose precompiled headers they use.
  $<$<AND:$<COMPILE_LANGUAGE:CXX>,$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>>:-fPIC>
  # g++ warns of Asio's fences under ThreadSanitizer, which does not see them.
  $<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-tsan>
  $<$<AND:$<COMPILE_LANGUAGE:CXX>,$<BOOL:${CONCERTO_WARNINGS_AS_ERRORS}>>:-Werror>)
target_compile_definitions(concerto_flags INTERFACE $<$<COMPILE_LANGUAGE:CXX>:CONCERTO_VERSION="${PROJECT_VERSION}">)
target_link_libraries(concerto_flags INTERFACE fmt::fmt)

# A build with tests links many programs, and lld does that three times as fast as the default linker.
if(CONCERTO_PROGRAMS AND CONCERTO_BUILD_TESTS)
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=lld CONCERTO_HAS_LLD)
endif()

# The presets compile several sources as one (CMAKE_UNITY_BUILD), which takes a third of the time.
if(NOT DEFINED CMAKE_UNITY_BUILD_BATCH_SIZE)
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 24)
endif()
if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options($<$<COMPILE_LANGUAGE:CXX>:-Wno-subobject-linkage>)  # takes every source for a header then
endif()
# These sources are compiled alone, because another source of their library has the same private names.
set(sources_compiled_alone
  launcher/options/devices.cpp launcher/launch.cpp launcher/process/guard.cpp src/cluster/sync/rotating_way.cpp
  src/comm/etcd/etcd_watch.cpp src/comm/framing.cpp src/comm/nccl/nccl_lane.cpp
  src/comm/tls/keys.cpp)
list(APPEND sources_compiled_alone src/base/thread_pool.cpp)  # bench_imbalance links its own instead.
list(TRANSFORM sources_compiled_alone PREPEND ${PROJECT_SOURCE_DIR}/)
set_source_files_properties(${sources_compiled_alone} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# Most files need these, and reading them is two thirds of the time that compiling one takes. Larger headers,
# such as that of JSON, do not pay: every unit would instantiate the templates that their inline functions use.
set(precompiled_headers <algorithm> <array> <atomic> <chrono> <cmath> <condition_variable> <cstdint> <cstring> <deque>
  <filesystem> <fstream> <functional> <limits> <map> <memory> <mutex> <numeric> <optional> <random> <set> <span> <sstream>
  <stop_token> <string> <string_view> <thread> <utility> <variant> <vector> <fmt/format.h> <fmt/ranges.h>)
set(empty_source ${PROJECT_BINARY_DIR}/generated/empty.cpp)  # for targets that only hold a precompiled header
file(CONFIGURE OUTPUT ${empty_source} CONTENT "")

# With g++, -Og compiles faster than -O0, and about 8 % faster again without these passes.
set(fewer_passes -fno-tree-fre -fno-tree-ccp -fno-tree-copy-prop -fno-forward-propagate -fno-cprop-registers -fno-dce
  -fno-lifetime-dse -fno-shrink-wrap -fno-ipa-pure-const -fno-guess-branch-probability -Wno-maybe-uninitialized)
list(TRANSFORM fewer_passes REPLACE ".+" "$<$<CXX_COMPILER_ID:GNU>:\\0>")

# Compiles a target with the precompiled headers, at the optimization LEVEL or else at that of the build type. Each level
# has its own copy of the headers, because compilers reject one from another level, or silently change to its level.
#   concerto_precompile(TARGET [LEVEL])
function(concerto_precompile target)
  set(headers concerto_headers${ARGN})
  set(options ${ARGN})
  if(ARGN STREQUAL "-Og")
    list(APPEND options ${fewer_passes})
  endif()
  if(NOT TARGET ${headers})
    add_library(${headers} OBJECT EXCLUDE_FROM_ALL ${empty_source})
    target_compile_options(${headers} PRIVATE ${options})
    target_link_libraries(${headers} PRIVATE concerto_flags)
    target_precompile_headers(${headers} PRIVATE ${precompiled_headers})
  endif()
  target_compile_options(${target} PRIVATE ${options})
  target_precompile_headers(${target} REUSE_FROM ${headers})
endfunction()

# Sets OUT to the absolute paths of sources. Each PLACE is a source, or a folder that stands for all sources below it.
#   concerto_sources(OUT PLACE... [EXCEPT PLACE...])
function(concerto_sources out)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" EXCEPT)
  set(sources "")
  foreach(place ${arg_UNPARSED_ARGUMENTS})
    cmake_path(ABSOLUTE_PATH place BASE_DIRECTORY ${PROJECT_SOURCE_DIR})
    set(found ${place})
    if(IS_DIRECTORY ${place})
      file(GLOB_RECURSE found CONFIGURE_DEPENDS ${place}/*.cpp)
    endif()
    list(APPEND sources ${found})
  endforeach()
  if(arg_EXCEPT)
    concerto_sources(excepted ${arg_EXCEPT})
    list(REMOVE_ITEM sources ${excepted})
  endif()
  set(${out} ${sources} PARENT_SCOPE)
endfunction()

# Adds the static library concerto_NAME. tests/lint/layers_test.py checks what its sources include.
#   concerto_layer(NAME PLACE... [EXCEPT PLACE...] [USES library...])
function(concerto_layer name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" USES)
  concerto_sources(sources ${arg_UNPARSED_ARGUMENTS})
  add_library(concerto_${name} STATIC ${sources})
  target_link_libraries(concerto_${name} PUBLIC concerto_flags PRIVATE ${arg_USES} nlohmann_json::nlohmann_json)
  concerto_precompile(concerto_${name})
  if(NOT name STREQUAL "base")
    target_link_libraries(concerto_${name} PRIVATE concerto_base)
  endif()
endfunction()

# Whether this is the build under AddressSanitizer that every merge waits for (see tests/schedule.cmake).
set(is_short_sanitizer_run OFF)
if(PROJECT_IS_TOP_LEVEL AND CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT CONCERTO_LONG_TESTS
   AND CMAKE_CXX_FLAGS_DEBUG MATCHES "sanitize=[a-z,-]*address")
  set(is_short_sanitizer_run ON)
endif()

# Lowers the optimization of libraries, to shorten their compilation. A release build uses RELEASE, or QUICK if
# CONCERTO_QUICK_BUILD is on; with g++ 12, -O1 compiles in about 65 % of the time of -O3, and -Og in 55 %. The short run
# under AddressSanitizer does not optimize them at all.
#   concerto_optimize(NAME... [RELEASE option] [QUICK option])
function(concerto_optimize)
  cmake_parse_arguments(PARSE_ARGV 0 arg "" "RELEASE;QUICK" "")
  list(TRANSFORM arg_UNPARSED_ARGUMENTS PREPEND concerto_ OUTPUT_VARIABLE targets)
  foreach(target ${targets})
    if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CONCERTO_QUICK_BUILD AND arg_QUICK)
      concerto_precompile(${target} ${arg_QUICK})
    elseif(CMAKE_BUILD_TYPE STREQUAL "Release" AND arg_RELEASE)
      concerto_precompile(${target} ${arg_RELEASE})
    elseif(is_short_sanitizer_run)
      concerto_precompile(${target} -O0)
    endif()
  endforeach()
endfunction()

# Gives libraries with slow sources smaller unity batches, so that a change to one source recompiles in half a minute.
#   concerto_small_batches(SIZE NAME...)
function(concerto_small_batches size)
  list(TRANSFORM ARGN PREPEND concerto_ OUTPUT_VARIABLE targets)
  if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT CONCERTO_QUICK_BUILD)
    set_target_properties(${targets} PROPERTIES UNITY_BUILD_BATCH_SIZE ${size})
  endif()
endfunction()

# Compiles files of src/PLACE/page into a library. Each FUNCTION is declared in src/PLACE/HEADER. It returns the text of
# its file as a std::string_view, with the styles and scripts that it names: its own, those in src/page, and Chart.js.
#   concerto_embed_page(NAME PLACE HEADER FUNCTION=FILE...)
function(concerto_embed_page name place header)
  set(source ${PROJECT_BINARY_DIR}/generated/${name}_page.cpp)
  set(folder ${PROJECT_SOURCE_DIR}/src/${place}/page)
  set(script ${PROJECT_SOURCE_DIR}/cmake/embed.cmake)
  file(GLOB files CONFIGURE_DEPENDS ${folder}/* ${PROJECT_SOURCE_DIR}/src/page/common.* ${CONCERTO_CHART_JS})
  add_custom_command(OUTPUT ${source} DEPENDS ${files} ${script} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DOUT=${source} -DHEADER=${place}/${header} -DFOLDER=${folder} "-DFUNCTIONS=${ARGN}"
      "-DFILES=${files}" "-DCHART_JS=${CONCERTO_CHART_JS}" -P ${script})
  # In the library itself, the command would wait for all that the library links, and hold up those that link it.
  add_library(concerto_${name}_page OBJECT ${source})
  target_compile_options(concerto_${name}_page PRIVATE -Wno-overlength-strings)
  target_link_libraries(concerto_${name}_page PRIVATE concerto_flags)
  target_sources(concerto_${name} PRIVATE $<TARGET_OBJECTS:concerto_${name}_page>)
endfunction()
