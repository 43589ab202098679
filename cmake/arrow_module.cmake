# The optional module for Parquet and S3, lib/concerto/libconcerto_arrow.so. It is built against an installed Apache Arrow
# if there is one, and otherwise against the libraries of the pyarrow wheel that scripts/fetch-arrow has unpacked.
set(CONCERTO_ARROW AUTO CACHE STRING "Build the module for Parquet and S3: ON, OFF, or AUTO (if Apache Arrow is found)")
set(CONCERTO_PYARROW ${PROJECT_SOURCE_DIR}/build/arrow/pyarrow CACHE PATH "The package folder of a pyarrow wheel")
if(NOT CONCERTO_ARROW)
  return()
endif()

if(SKBUILD)  # pyproject.toml requires a pyarrow for building a wheel.
  find_package(Python 3.10 REQUIRED COMPONENTS Interpreter)
  execute_process(COMMAND ${Python_EXECUTABLE} -c "from importlib.util import find_spec; print(find_spec('pyarrow').origin)"
    OUTPUT_VARIABLE origin OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  cmake_path(GET origin PARENT_PATH CONCERTO_PYARROW)
else()
  find_package(Arrow 21 QUIET)
  find_package(Parquet QUIET)
endif()
set(bundled "")
if(Arrow_FOUND AND Parquet_FOUND AND ARROW_S3)
  find_package(ArrowS3 QUIET)  # a library of its own in newer releases
  set(arrow_libraries Arrow::arrow_shared Parquet::parquet_shared $<TARGET_NAME_IF_EXISTS:ArrowS3::arrow_s3_shared>)
elseif(CONCERTO_PYARROW AND NOT CMAKE_CROSSCOMPILING)
  file(GLOB bundled CONFIGURE_DEPENDS
    ${CONCERTO_PYARROW}/libarrow.so.* ${CONCERTO_PYARROW}/libarrow_s3.so.* ${CONCERTO_PYARROW}/libparquet.so.*)
  set(arrow_libraries ${bundled})
endif()
find_package(CURL QUIET)
find_package(OpenSSL 3 QUIET)
if(NOT arrow_libraries OR NOT CURL_FOUND OR NOT OpenSSL_FOUND)
  set(advice "Parquet and S3 need Apache Arrow, libcurl and OpenSSL; run scripts/install-dependencies")
  if(NOT CONCERTO_ARROW STREQUAL "AUTO")
    message(FATAL_ERROR "${advice}")
  endif()
  message(STATUS "${advice}")
  return()
endif()

concerto_sources(module_sources src/arrow_module)
add_library(concerto_arrow MODULE ${module_sources} $<TARGET_OBJECTS:concerto_arrow_errors>)
add_library(concerto_arrow_errors OBJECT src/base/error.cpp)  # The module throws the engine's errors.
set_target_properties(concerto_arrow_errors PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
target_link_libraries(concerto_arrow_errors PRIVATE concerto_flags)
# pyarrow's libparquet exports another OpenSSL. Ours must come first, or libcurl would mix the two.
target_link_libraries(concerto_arrow PRIVATE concerto_flags ${OPENSSL_CRYPTO_LIBRARY} ${arrow_libraries} CURL::libcurl
  OpenSSL::Crypto)
target_compile_options(concerto_arrow PRIVATE $<$<CONFIG:Release>:$<IF:$<BOOL:${CONCERTO_QUICK_BUILD}>,-O0,-O1>>)
set_source_files_properties(src/arrow_module/text_batches.cpp PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-O2>)
set_target_properties(concerto_arrow PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/concerto
  INSTALL_RPATH "$ORIGIN" INSTALL_RPATH_USE_LINK_PATH ON)
if(bundled)
  target_include_directories(concerto_arrow SYSTEM PRIVATE ${CONCERTO_PYARROW}/include)
  set_target_properties(concerto_arrow PROPERTIES INSTALL_RPATH_USE_LINK_PATH OFF)
endif()

if(SKBUILD)
  install(TARGETS concerto_arrow LIBRARY DESTINATION concerto_mf/lib COMPONENT python)
  find_program(patchelf patchelf REQUIRED NO_CACHE)
  install(CODE "set(libraries \"${bundled}\")\nset(patchelf \"${patchelf}\")" COMPONENT python)
  install(SCRIPT ${PROJECT_SOURCE_DIR}/cmake/private_arrow.cmake COMPONENT python)
  file(GLOB licenses ${CONCERTO_PYARROW}-*.dist-info/licenses/*.txt)
  install(FILES ${licenses} DESTINATION ${SKBUILD_METADATA_DIR}/licenses/bundled/arrow COMPONENT python)
elseif(PROJECT_IS_TOP_LEVEL)
  include(GNUInstallDirs)
  install(TARGETS concerto_arrow LIBRARY DESTINATION lib/concerto)
  if(bundled)
    install(FILES ${bundled} DESTINATION lib/concerto)
    install(DIRECTORY ${CONCERTO_PYARROW}/licenses/ DESTINATION ${CMAKE_INSTALL_DOCDIR}/arrow OPTIONAL)
  endif()
endif()
