# Finds the libraries that the chosen parts of Concerto need, and reports all missing ones in one error. CUDA and Apache
# Arrow are found in cuda.cmake and arrow_module.cmake.

# The cross compiler of scripts/test-arm may be one release behind.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING)
  message(FATAL_ERROR "Concerto needs GCC 16 or later, but ${CMAKE_CXX_COMPILER} is GCC ${CMAKE_CXX_COMPILER_VERSION}. "
    "Set CXX to a newer one, or see docs/installing.md. Then remove ${PROJECT_BINARY_DIR}, which remembers the compiler.")
endif()

# A compiler from conda has its own C library, so it must use its environment's libraries and not those of the system.
cmake_path(SET compiler_prefix NORMALIZE "${CMAKE_CXX_COMPILER}/../..")
if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_CROSSCOMPILING AND EXISTS "${compiler_prefix}conda-meta")
  list(APPEND CMAKE_PREFIX_PATH ${compiler_prefix})
  list(APPEND CMAKE_IGNORE_PREFIX_PATH / /usr /usr/local)
  # Those libraries may need the newer libstdc++ that the environment has at run time.
  add_link_options(LINKER:--allow-shlib-undefined)
  if(NOT DEFINED ENV{PKG_CONFIG_LIBDIR})
    set(ENV{PKG_CONFIG_LIBDIR} "${compiler_prefix}lib/pkgconfig")
  endif()
endif()

set(missing_names "")
set(missing_packages "")

# Records the dependency NAME as missing unless the variable FOUND is true. PACKAGE is its name in Debian and Ubuntu.
macro(concerto_require found package name)
  if(NOT ${found})
    list(APPEND missing_names "${name}")
    list(APPEND missing_packages ${package})
  endif()
endmacro()

#   concerto_require_package(PACKAGE NAME [VERSION])
macro(concerto_require_package package name)
  find_package(${name} ${ARGN} QUIET)
  string(JOIN ">=" requirement ${name} ${ARGN})
  concerto_require(${name}_FOUND ${package} ${requirement})
endmacro()

# Defines the target PkgConfig::PREFIX.
macro(concerto_require_module package prefix module)
  pkg_check_modules(${prefix} QUIET IMPORTED_TARGET ${module})
  concerto_require(${prefix}_FOUND ${package} ${module})
endmacro()

#   concerto_require_header(PACKAGE FOLDER_VARIABLE HEADER [SUBFOLDER...])
macro(concerto_require_header package folder header)
  find_path(${folder} ${header} PATH_SUFFIXES ${ARGN})
  concerto_require(${folder} ${package} ${header})
endmacro()

concerto_require_package(libc6-dev Threads)
concerto_require_package(libc6-dev Iconv)
concerto_require_package(pkgconf PkgConfig)
concerto_require_package(libfmt-dev fmt 9)
concerto_require_package(nlohmann-json3-dev nlohmann_json 3.11)
concerto_require_package(zlib1g-dev ZLIB)
concerto_require_package(libbz2-dev BZip2)
concerto_require_package(liblzma-dev LibLZMA)
concerto_require_module(libxxhash-dev XXHASH libxxhash)
concerto_require_module(libzstd-dev ZSTD libzstd)
concerto_require_module(libzip-dev LIBZIP libzip>=1.6)
concerto_require_module(libsimdjson-dev SIMDJSON simdjson>=3)
concerto_require_module(libutf8proc-dev UTF8PROC libutf8proc)
concerto_require_module(libhwy-dev HWY libhwy>=1.0.3)
# Only the headers are needed here, because an event store loads these libraries on demand.
concerto_require_header(libsqlite3-dev SQLITE_HEADERS sqlite3.h)
concerto_require_header(libpq-dev LIBPQ_HEADERS libpq-fe.h postgresql pgsql)

# Debian has toml++ as a compiled library, and conda-forge as headers.
pkg_check_modules(TOMLPLUSPLUS QUIET IMPORTED_TARGET tomlplusplus>=3)
if(NOT TOMLPLUSPLUS_FOUND)
  concerto_require_header(libtomlplusplus-dev TOMLPLUSPLUS_HEADERS toml++/toml.h)
  add_library(PkgConfig::TOMLPLUSPLUS INTERFACE IMPORTED)
  set_target_properties(PkgConfig::TOMLPLUSPLUS PROPERTIES INTERFACE_INCLUDE_DIRECTORIES ${TOMLPLUSPLUS_HEADERS})
endif()

if(CONCERTO_PROGRAMS)
  concerto_require_package(libssl-dev OpenSSL 3)
  concerto_require_package(libcurl4-openssl-dev CURL)
  concerto_require_header(libboost-dev BOOST_HEADERS boost/beast.hpp)
  if(CONCERTO_GLOO STREQUAL "AUTO")
    find_package(Gloo QUIET)
  elseif(CONCERTO_GLOO)
    concerto_require_package(libgloo-dev Gloo)
  endif()
  if(NOT Gloo_FOUND)
    message(STATUS "Building without Gloo (libgloo-dev): jobs will use Concerto's own channels")
  endif()
endif()

if(CONCERTO_PROGRAMS)
  concerto_require_package(libspdlog-dev spdlog)
  concerto_require_package(libcli11-dev CLI11 2)
  find_file(CONCERTO_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js /usr/share/javascript/Chart.js NO_DEFAULT_PATH)
  if(NOT EXISTS "${CONCERTO_CHART_JS}")
    message(STATUS "Building without Chart.js (libjs-chart.js, or -DCONCERTO_CHART_JS=FILE): "
      "the page of `concerto bench` will have no charts")
  endif()
  if(CONCERTO_PYTHON)
    find_package(Python 3.10 QUIET COMPONENTS Interpreter Development.Module)
    concerto_require(Python_FOUND python3-dev "Python>=3.10 with its headers")
  endif()
  if(CONCERTO_BUILD_TESTS)
    concerto_require_package(python3 Python3)
    find_package(GTest QUIET)
    if(NOT TARGET GTest::gmock)
      concerto_require(FALSE libgmock-dev "GoogleTest with GoogleMock (or set CONCERTO_BUILD_TESTS=OFF)")
    endif()
    find_library(BOOST_CONTEXT boost_context)
    concerto_require(BOOST_CONTEXT libboost-context-dev "Boost.Context (or set CONCERTO_BUILD_TESTS=OFF)")
  endif()
  if(CONCERTO_BUILD_BENCH)
    find_package(benchmark QUIET)
    concerto_require(benchmark_FOUND libbenchmark-dev "Google Benchmark (or set CONCERTO_BUILD_BENCH=OFF)")
  endif()
endif()

if(missing_names)
  list(REMOVE_DUPLICATES missing_packages)
  list(JOIN missing_names ", " names)
  list(JOIN missing_packages " " packages)
  message(FATAL_ERROR "These dependencies of Concerto are missing or too old: ${names}.\n"
    "On Debian 12, Ubuntu 24.04 or later, install them with:\n"
    "  sudo apt-get install ${packages}\n"
    "On other systems or without root, run this in Concerto's source folder:\n"
    "  scripts/install-dependencies --conda && conda activate ./build/environment  # or micromamba activate\n"
    "After changing to that environment, remove ${PROJECT_BINARY_DIR}, which remembers the compiler.")
endif()
