# The build of Concerto: a static library for each layer, the program, and, by option, tests, benchmarks and fuzzers.
cmake_minimum_required(VERSION 3.25)
project(concerto VERSION 0.1.0 LANGUAGES CXX DESCRIPTION "Low-rank factorization of large sparse matrices")

option(CONCERTO_PROGRAMS "Build the programs concerto and concerto-launch" ${PROJECT_IS_TOP_LEVEL})
option(CONCERTO_LIBRARY "Build the library for C++ programs" ON)
option(CONCERTO_PYTHON "Build the module of the Python package" OFF)
option(CONCERTO_BUILD_TESTS "Build the test suite" ON)
option(CONCERTO_LONG_TESTS "Let the tests that can take long do so" OFF)
option(CONCERTO_BUILD_BENCH "Build the benchmarks" ON)
option(CONCERTO_BUILD_FUZZERS "Build the libFuzzer harnesses (clang only)" OFF)
option(CONCERTO_WARNINGS_AS_ERRORS "Treat compiler warnings as errors" OFF)

set(CONCERTO_CUDA AUTO CACHE STRING "Build the cuda backend: ON, OFF, or AUTO (where there is nvcc)")
set(CONCERTO_CUDA_ARCHITECTURES "80-real;90-real;90-virtual" CACHE STRING "What the cuda backend is compiled for")

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT DEFINED CMAKE_POSITION_INDEPENDENT_CODE)
  set(CMAKE_POSITION_INDEPENDENT_CODE ON)  # the library can go into shared libraries of others
endif()
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)
find_package(fmt REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(ZLIB REQUIRED)
find_package(BZip2 REQUIRED)
find_package(LibLZMA REQUIRED)
find_package(Iconv REQUIRED)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(SIMDJSON REQUIRED IMPORTED_TARGET simdjson)
pkg_check_modules(UTF8PROC REQUIRED IMPORTED_TARGET libutf8proc)
pkg_check_modules(HWY REQUIRED IMPORTED_TARGET libhwy)

# Flags that every target of ours shares; vendor headers are system headers and stay out of the warnings.
add_library(concerto_flags INTERFACE)
target_include_directories(concerto_flags INTERFACE ${PROJECT_SOURCE_DIR}/include ${PROJECT_SOURCE_DIR}/src)
target_compile_options(concerto_flags INTERFACE
  $<$<COMPILE_LANGUAGE:CXX>:-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=>  # messages of bugs name files of the project
  $<$<COMPILE_LANGUAGE:CXX>:-Wall -Wextra -Wpedantic -Wshadow -Wconversion
  -Wno-sign-conversion -Wnon-virtual-dtor -Woverloaded-virtual -Wcast-qual>
  # Nothing reads errno after mathematics: square roots may be instructions.
  $<$<COMPILE_LANGUAGE:CXX>:-fno-math-errno>
  # Functions of position independent code may be inlined: nobody replaces them.
  $<$<COMPILE_LANGUAGE:CXX>:-fno-semantic-interposition>
  # Programs are compiled like archives, whose precompiled headers they use.
  $<$<AND:$<COMPILE_LANGUAGE:CXX>,$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>>:-fPIC>
  # g++ 12 sees overlaps and lengths in "literal" + std::string that are not there (GCC bugs 105651, 105329)
  $<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-restrict;-Wno-stringop-overflow;-Wno-array-bounds>
  $<$<AND:$<COMPILE_LANGUAGE:CXX>,$<BOOL:${CONCERTO_WARNINGS_AS_ERRORS}>>:-Werror>)
target_link_libraries(concerto_flags INTERFACE fmt::fmt)

if(CONCERTO_PYTHON AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-include ${PROJECT_SOURCE_DIR}/python/engine/older_symbols.hpp)
endif()

# Several sources are compiled as one (CMAKE_UNITY_BUILD, in the presets), which takes a third of the time. These are not,
# since they have private names that others of their layer have too.
set_source_files_properties(src/comm/no_transport.cpp src/comm/etcd/etcd_watch.cpp src/comm/nccl/nccl_lane.cpp
  src/comm/nccl/staging.cpp src/comm/tls/keys.cpp src/data/synth.cpp src/node/failure_judge.cpp src/runtime/cluster/rendezvous.cpp
  src/runtime/collective_driver.cpp src/train/quantized_rows.cpp launcher/guard.cpp launcher/job_claim.cpp
  launcher/options.cpp launcher/plan.cpp src/train/rotating_way.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
if(NOT DEFINED CMAKE_UNITY_BUILD_BATCH_SIZE)
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 12)  # for which that list was made
endif()
if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options($<$<COMPILE_LANGUAGE:CXX>:-Wno-subobject-linkage>)  # takes every source for a header then
endif()

# A layer is a static library made of every source in its folder. What it may use is the row of the table in
# ARCHITECTURE.md; tests/lint/layers_test.py holds the includes against it.
#   concerto_layer(NAME DIRECTORY dependencies...)
function(concerto_layer name directory)
  file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${directory}/*.cpp)
  add_library(concerto_${name} STATIC ${sources})
  target_link_libraries(concerto_${name} PUBLIC concerto_flags PRIVATE ${ARGN})
  if(NOT name STREQUAL "base")
    target_precompile_headers(concerto_${name} REUSE_FROM concerto_base)
  endif()
endfunction()

concerto_layer(base src/base PkgConfig::XXHASH Threads::Threads ${CMAKE_DL_LIBS})
# Most files need these, and reading them is two thirds of the time that compiling one takes.
set(precompiled_headers <algorithm> <array> <atomic> <chrono> <cmath> <condition_variable> <cstdint> <cstring> <deque>
  <filesystem> <fstream> <functional> <limits> <map> <memory> <mutex> <numeric> <optional> <random> <set> <span> <sstream>
  <stop_token> <string> <string_view> <thread> <utility> <variant> <vector> <fmt/format.h>)
target_precompile_headers(concerto_base PRIVATE ${precompiled_headers})
concerto_layer(data src/data concerto_base fmt::fmt ZLIB::ZLIB PkgConfig::ZSTD BZip2::BZip2 LibLZMA::LibLZMA Iconv::Iconv
  PkgConfig::SIMDJSON PkgConfig::UTF8PROC)
file(GLOB data_sources CONFIGURE_DEPENDS src/data/bytes/*.cpp src/data/text/*.cpp src/data/spill/*.cpp)
target_sources(concerto_data PRIVATE ${data_sources})
target_include_directories(concerto_data PRIVATE ${PROJECT_SOURCE_DIR}/src/data)
concerto_layer(model src/model concerto_data concerto_base fmt::fmt nlohmann_json::nlohmann_json)
concerto_layer(replication src/replication concerto_base)
target_include_directories(concerto_replication PRIVATE ${PROJECT_SOURCE_DIR}/src/replication/sound
  ${PROJECT_SOURCE_DIR}/src/replication)
concerto_layer(node src/node concerto_replication concerto_base fmt::fmt)
target_include_directories(concerto_node PRIVATE ${PROJECT_SOURCE_DIR}/src/node/sound ${PROJECT_SOURCE_DIR}/src/node)
concerto_layer(kernels_reference kernels/reference concerto_data concerto_model concerto_base fmt::fmt)
concerto_layer(kernels_cpu kernels/cpu concerto_data concerto_model concerto_base fmt::fmt PkgConfig::HWY)
# Instruction sets compiled for: AVX-512 (HWY_AVX3), AVX2 and portable code. Left out to bound compile time, by their bits
# in hwy/detect_targets.h: AVX3_DL (7), SSE4 (11), SSSE3 (12).
target_include_directories(concerto_kernels_cpu PRIVATE ${PROJECT_SOURCE_DIR}/kernels/cpu)  # HWY_TARGET_INCLUDE
set_target_properties(concerto_kernels_cpu PROPERTIES UNITY_BUILD OFF)  # Highway compiles a file once for each target
set(disabled_targets 0x1880)
if(CMAKE_CXX_FLAGS_DEBUG MATCHES "-fsanitize=" AND NOT CONCERTO_LONG_TESTS)
  set(disabled_targets 0x1980)  # AVX-512 too, a third of the time: the code is the same
endif()
target_compile_definitions(concerto_kernels_cpu PRIVATE HWY_DISABLED_TARGETS=${disabled_targets})
concerto_layer(train src/train concerto_node concerto_replication concerto_data concerto_model concerto_base fmt::fmt)

add_subdirectory(kernels/cuda)
concerto_layer(comm src/comm concerto_base fmt::fmt Threads::Threads)
concerto_layer(settings src/config concerto_train concerto_comm concerto_base fmt::fmt)
# What the program is put together from: rooms of src/ with folders in them, whose headers are named by their path from
# there. Each uses those before it.
#   concerto_room(NAME dependencies...)
function(concerto_room name)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/src/${name}/*.cpp)
  list(FILTER sources EXCLUDE REGEX "src/(app/main.cpp|sweep/relay/)")
  add_library(concerto_${name} STATIC ${sources})
  target_precompile_headers(concerto_${name} REUSE_FROM concerto_base)
  target_include_directories(concerto_${name} PUBLIC ${PROJECT_SOURCE_DIR}/src)
  target_compile_definitions(concerto_${name} PRIVATE CONCERTO_VERSION="${PROJECT_VERSION}")
  target_link_libraries(concerto_${name} PUBLIC concerto_flags PRIVATE ${ARGN} concerto_base fmt::fmt)
endfunction()

concerto_room(setup concerto_settings concerto_train concerto_kernels_cuda concerto_kernels_cpu concerto_kernels_reference
  concerto_model concerto_data nlohmann_json::nlohmann_json)
concerto_room(results concerto_setup concerto_settings concerto_train concerto_model concerto_data nlohmann_json::nlohmann_json)
concerto_room(tune concerto_settings nlohmann_json::nlohmann_json)
# The skeleton of the page of `concerto tune` is in the program.
set(tune_page ${PROJECT_BINARY_DIR}/generated/tune_page.cpp)
set(tune_folder ${PROJECT_SOURCE_DIR}/src/tune/page)
add_custom_command(OUTPUT ${tune_page}
  COMMAND ${CMAKE_COMMAND} -DPAGE=${tune_folder}/index.html -DOUT=${tune_page} -P ${tune_folder}/embed.cmake
  DEPENDS ${tune_folder}/embed.cmake ${tune_folder}/index.html VERBATIM)
set_source_files_properties(${tune_page} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)
target_sources(concerto_tune PRIVATE ${tune_page})
concerto_room(library concerto_results concerto_tune concerto_setup concerto_settings concerto_train concerto_model concerto_data)
if(CONCERTO_PYTHON)
  add_subdirectory(python)
endif()
if(NOT CONCERTO_LIBRARY AND NOT CONCERTO_PROGRAMS)
  return()
endif()

pkg_check_modules(TOMLPLUSPLUS REQUIRED IMPORTED_TARGET tomlplusplus)
concerto_layer(config src/config/toml concerto_settings concerto_train concerto_base fmt::fmt PkgConfig::TOMLPLUSPLUS)
target_include_directories(concerto_config PRIVATE ${PROJECT_SOURCE_DIR}/src/config)
if(CONCERTO_LIBRARY)
  include(cmake/library.cmake)
endif()
if(NOT CONCERTO_PROGRAMS)
  return()
endif()

# What follows is for the programs alone.
find_package(spdlog REQUIRED)
find_package(CLI11 REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(CURL REQUIRED)
find_package(Gloo REQUIRED)
# Kinds of communicator share the core in src/comm, whose headers are for them alone.
foreach(kind inproc gloo nccl)
  concerto_layer(comm_${kind} src/comm/${kind} concerto_comm concerto_base fmt::fmt Threads::Threads)
  target_include_directories(concerto_comm_${kind} PRIVATE ${PROJECT_SOURCE_DIR}/src/comm)
endforeach()
target_link_libraries(concerto_comm_gloo PRIVATE gloo)
target_link_libraries(concerto_comm_nccl PRIVATE concerto_comm_gloo ${CMAKE_DL_LIBS})
concerto_layer(comm_tls src/comm/tls concerto_comm concerto_base fmt::fmt OpenSSL::SSL Threads::Threads)
target_include_directories(concerto_comm_tls PRIVATE ${PROJECT_SOURCE_DIR}/src/comm)
# g++ warns of Asio's fences under ThreadSanitizer, which does not see them.
target_compile_options(concerto_comm_tls PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-tsan>)
concerto_layer(comm_embedded src/comm/embedded concerto_comm concerto_base fmt::fmt Threads::Threads)
concerto_layer(comm_audit src/comm/audit concerto_base fmt::fmt nlohmann_json::nlohmann_json OpenSSL::Crypto)
concerto_layer(comm_etcd src/comm/etcd concerto_comm concerto_base fmt::fmt nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS}
  OpenSSL::Crypto)
target_include_directories(concerto_comm_etcd SYSTEM PRIVATE ${CURL_INCLUDE_DIRS})  # libcurl is loaded when it is needed

concerto_layer(relay src/sweep/relay concerto_base fmt::fmt Threads::Threads)
target_include_directories(concerto_relay PRIVATE ${PROJECT_SOURCE_DIR}/src)
# g++ warns of Asio's fences under ThreadSanitizer, which does not see them.
target_compile_options(concerto_relay PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-tsan>)

concerto_room(runtime concerto_setup concerto_config concerto_train concerto_node concerto_comm_gloo concerto_comm_nccl
  concerto_comm_audit concerto_comm_etcd concerto_comm_embedded concerto_comm_tls concerto_comm concerto_model concerto_data
  nlohmann_json::nlohmann_json)
concerto_room(doctor concerto_runtime concerto_setup concerto_comm nlohmann_json::nlohmann_json)
concerto_room(sweep concerto_relay concerto_setup concerto_config concerto_train concerto_model nlohmann_json::nlohmann_json)
concerto_room(serve concerto_runtime concerto_results concerto_setup concerto_train concerto_kernels_cpu concerto_comm_tls
  concerto_comm concerto_model concerto_data nlohmann_json::nlohmann_json OpenSSL::SSL)
# g++ warns of Asio's fences under ThreadSanitizer, which does not see them.
target_compile_options(concerto_serve PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-tsan>)
set(serve_pages ${PROJECT_BINARY_DIR}/generated/serve_pages.cpp)
set(serve_folder ${PROJECT_SOURCE_DIR}/src/serve/page)
add_custom_command(OUTPUT ${serve_pages}
  COMMAND ${CMAKE_COMMAND} -DFOLDER=${serve_folder} -DOUT=${serve_pages} -P ${serve_folder}/embed.cmake
  DEPENDS ${serve_folder}/embed.cmake ${serve_folder}/index.html ${serve_folder}/openapi.json VERBATIM)
set_source_files_properties(${serve_pages} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)
target_sources(concerto_serve PRIVATE ${serve_pages})
# A library too, so that tests can run commands without a process; main.cpp is the program.
concerto_room(app concerto_serve concerto_library concerto_tune concerto_sweep concerto_doctor concerto_runtime concerto_results
  concerto_setup concerto_config CLI11::CLI11 spdlog::spdlog nlohmann_json::nlohmann_json)

# Declaring options is most of what this room compiles, and takes no time when it runs.
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  target_compile_options(concerto_app PRIVATE -O1)
endif()

# The files of the page of `concerto bench` are in the program, and Chart.js with them.
find_file(CONCERTO_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js /usr/share/javascript/Chart.js NO_DEFAULT_PATH)
if(NOT EXISTS "${CONCERTO_CHART_JS}")
  message(FATAL_ERROR "There is no chart.min.js: install libjs-chart.js, or say where it is by -DCONCERTO_CHART_JS=PATH")
endif()
set(page_folder ${PROJECT_SOURCE_DIR}/src/sweep/page)
set(page_files ${PROJECT_BINARY_DIR}/generated/page_files.cpp)
add_custom_command(OUTPUT ${page_files}
  COMMAND ${CMAKE_COMMAND} -DFOLDER=${page_folder} -DCHART_JS=${CONCERTO_CHART_JS} -DOUT=${page_files} -P ${page_folder}/embed.cmake
  DEPENDS ${page_folder}/embed.cmake ${page_folder}/index.html ${page_folder}/page.css ${page_folder}/text.js
    ${page_folder}/charts.js ${page_folder}/timeline.js ${page_folder}/page.js ${CONCERTO_CHART_JS} VERBATIM)
# clang warns of long strings
set_source_files_properties(${page_files} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)
target_sources(concerto_sweep PRIVATE ${page_files})

add_executable(concerto src/app/main.cpp)
target_link_libraries(concerto PRIVATE concerto_app)

# The launcher is a library for the same reason.
file(GLOB launcher_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/launcher/*.cpp)
list(REMOVE_ITEM launcher_sources ${PROJECT_SOURCE_DIR}/launcher/main.cpp)
add_library(concerto_launcher STATIC ${launcher_sources})
target_precompile_headers(concerto_launcher REUSE_FROM concerto_base)
target_link_libraries(concerto_launcher PUBLIC concerto_flags PRIVATE concerto_node
  concerto_comm_audit concerto_comm_etcd concerto_comm_embedded concerto_comm_tls concerto_comm concerto_base CLI11::CLI11 nlohmann_json::nlohmann_json fmt::fmt
  Threads::Threads)
target_compile_definitions(concerto_launcher PRIVATE CONCERTO_VERSION="${PROJECT_VERSION}")

add_executable(concerto-launch launcher/main.cpp)
target_link_libraries(concerto-launch PRIVATE concerto_launcher concerto_comm concerto_base)
add_subdirectory(packaging)

# Fuzzing harnesses are led by counts of branches. Layers that none of them reads are compiled without, which takes a
# sixth less time, and so are tests.
set(uncounted_branches "")
if(CONCERTO_BUILD_FUZZERS)
  set(uncounted_branches -fno-sanitize-coverage=inline-8bit-counters,indirect-calls,trace-cmp,pc-table)
endif()
foreach(layer kernels_reference kernels_cpu setup results library runtime doctor relay sweep tune app launcher)
  target_compile_options(concerto_${layer} PRIVATE ${uncounted_branches})
endforeach()

if(CONCERTO_BUILD_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
if(CONCERTO_BUILD_BENCH)
  add_subdirectory(bench)
endif()
if(CONCERTO_BUILD_FUZZERS)
  enable_testing()
  add_subdirectory(tests/fuzz)
endif()
