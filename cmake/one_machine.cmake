# The libraries that train and recommend on one machine. None of them uses the cluster code.
set(engine_system_libraries -lfmt -lsimdjson -lutf8proc -lhwy -lxxhash -lzip -lzstd -lz -lbz2 -llzma)  # for users of the archive
concerto_layer(base src/base src/io USES ZLIB::ZLIB PkgConfig::ZSTD BZip2::BZip2 LibLZMA::LibLZMA PkgConfig::XXHASH
  Threads::Threads ${CMAKE_DL_LIBS})
set_source_files_properties(src/io/storage/arrow_module.cpp PROPERTIES SKIP_PRECOMPILE_HEADERS ON
  COMPILE_DEFINITIONS CONCERTO_MODULE_FOLDER="${CMAKE_INSTALL_PREFIX}/lib/concerto")
concerto_layer(table src/table USES ZLIB::ZLIB PkgConfig::LIBZIP Iconv::Iconv PkgConfig::SIMDJSON PkgConfig::UTF8PROC)
concerto_layer(data src/data src/events USES concerto_table PkgConfig::UTF8PROC)
target_include_directories(concerto_data SYSTEM PRIVATE ${SQLITE_HEADERS} ${LIBPQ_HEADERS})
concerto_layer(model src/model src/keys USES concerto_data nlohmann_json::nlohmann_json)

concerto_layer(kernels_reference kernels/reference USES concerto_model concerto_data)
concerto_layer(kernels_cpu kernels/cpu USES concerto_model concerto_data PkgConfig::HWY)
target_include_directories(concerto_kernels_cpu PRIVATE ${PROJECT_SOURCE_DIR}/kernels/cpu)
# The kernels also precompile the intrinsics of x86, on which each of their many sources would spend a second.
add_library(concerto_kernel_headers OBJECT EXCLUDE_FROM_ALL ${empty_source})
if(CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64")
  target_link_libraries(concerto_kernel_headers PRIVATE concerto_flags)
  target_precompile_headers(concerto_kernel_headers PRIVATE ${precompiled_headers} <immintrin.h>)
  target_precompile_headers(concerto_kernels_cpu REUSE_FROM concerto_kernel_headers)
  # Processors from Skylake to Cascade Lake are slow at a jump on a 32-byte boundary. Without this padding, the speed
  # of a loop would depend on where the linker puts it.
  include(CheckCXXCompilerFlag)
  set(padded_jumps -Wa,-mbranches-within-32B-boundaries)
  check_cxx_compiler_flag(${padded_jumps} CONCERTO_CAN_PAD_JUMPS)
  target_compile_options(concerto_kernels_cpu PRIVATE $<$<BOOL:${CONCERTO_CAN_PAD_JUMPS}>:${padded_jumps}>)
endif()
# A source with vector code includes itself once for each instruction set, so it cannot be part of a unity batch.
get_target_property(cpu_sources concerto_kernels_cpu SOURCES)
foreach(source ${cpu_sources})
  file(STRINGS ${source} includes_itself REGEX HWY_TARGET_INCLUDE)
  if(includes_itself)
    set_source_files_properties(${source} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  endif()
endforeach()
# The instruction sets that the manual names and the tests run. All others that Highway knows are disabled. The portable
# code is EMU128 or SCALAR, depending on the compiler, and AVX3 is AVX-512.
set(instruction_sets "HWY_EMU128|HWY_SCALAR")
if(NOT is_short_sanitizer_run)
  string(APPEND instruction_sets "|HWY_NEON|HWY_AVX2|HWY_AVX3")
endif()
if(CMAKE_SYSTEM_PROCESSOR MATCHES "aarch64|arm64")
  # Highway compiles NEON code with this extension, and g++ would leave it out of implicit constructors. The kernels use
  # none of its instructions.
  target_compile_options(concerto_kernels_cpu PRIVATE -march=armv8-a+crypto)
  set_target_properties(concerto_kernels_cpu PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
endif()
target_compile_definitions(concerto_kernels_cpu PRIVATE "HWY_DISABLED_TARGETS=(~(${instruction_sets}))")
if(is_short_sanitizer_run)
  # That run is about the code that reads input. Checks in the kernels would triple their compile time.
  target_compile_options(concerto_kernels_cpu PRIVATE -fno-sanitize=all)
  target_compile_options(concerto_kernel_headers PRIVATE -fno-sanitize=all)
endif()
add_subdirectory(kernels/cuda)

concerto_layer(train src/train src/compute USES concerto_model concerto_data)
concerto_layer(settings src/config EXCEPT src/config/toml USES concerto_train concerto_model)
concerto_layer(machine src/machine USES concerto_settings concerto_train concerto_kernels_cuda concerto_kernels_cpu
  concerto_kernels_reference concerto_model concerto_data)
concerto_layer(load src/load USES concerto_machine nlohmann_json::nlohmann_json)
concerto_layer(recommend src/recommend USES concerto_load)
concerto_layer(run src/run USES concerto_recommend concerto_load nlohmann_json::nlohmann_json)
concerto_embed_page(run run/tune page.hpp tune::page_skeleton=index.html)
concerto_layer(api src/api USES concerto_run concerto_recommend concerto_load)
concerto_small_batches(6 model)
concerto_optimize(kernels_reference train)
concerto_optimize(model machine load recommend run QUICK -O1)
concerto_optimize(api QUICK -Og)
concerto_optimize(settings RELEASE -O1 QUICK -Og)

concerto_layer(config src/config/toml USES concerto_settings concerto_train PkgConfig::TOMLPLUSPLUS)
concerto_optimize(config RELEASE -O1 QUICK -Og)
