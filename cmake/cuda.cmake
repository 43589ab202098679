# Enables CUDA as CONCERTO_CUDA asks. Afterward, CMAKE_CUDA_COMPILER is set only if the backend is built.
if(CONCERTO_CUDA STREQUAL "OFF")
  unset(CMAKE_CUDA_COMPILER CACHE)  # An earlier configuration may have found it.
  return()
endif()

if(DEFINED ENV{CUDACXX})
  find_program(CMAKE_CUDA_COMPILER NAMES $ENV{CUDACXX})
else()
  find_program(CMAKE_CUDA_COMPILER NAMES nvcc PATHS ENV CUDA_PATH PATH_SUFFIXES bin)
endif()
if(NOT CMAKE_CUDA_COMPILER AND CONCERTO_CUDA STREQUAL "ON")
  message(FATAL_ERROR "CONCERTO_CUDA is ON, but nvcc was not found; add it to PATH, or set CUDACXX")
elseif(NOT CMAKE_CUDA_COMPILER)
  return()
endif()

if(NOT CMAKE_CUDA_HOST_COMPILER)
  set(host "$ENV{CUDAHOSTCXX}")
  if(NOT host)
    execute_process(COMMAND ${PROJECT_SOURCE_DIR}/scripts/lib/cuda_host_compiler ${CMAKE_CUDA_COMPILER} ${CMAKE_CXX_COMPILER}
      OUTPUT_VARIABLE host OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_VARIABLE problem)
  endif()
  if(NOT host AND CONCERTO_CUDA STREQUAL "ON")
    message(FATAL_ERROR "CONCERTO_CUDA is ON, but ${problem}")
  elseif(NOT host)
    message(WARNING "Building without the GPU backend, because ${problem}")
    unset(CMAKE_CUDA_COMPILER CACHE)
    return()
  endif()
  set(CMAKE_CUDA_HOST_COMPILER ${host} CACHE FILEPATH "The compiler for the host code of CUDA sources" FORCE)
endif()

if(NOT CMAKE_CUDA_ARCHITECTURES)
  set(CMAKE_CUDA_ARCHITECTURES ${CONCERTO_CUDA_ARCHITECTURES})
endif()
set(CMAKE_CUDA_STANDARD 20)  # This is the newest standard that nvcc 12.9 and 13.0 know.
set(CMAKE_CUDA_RUNTIME_LIBRARY Static)
enable_language(CUDA)
find_package(CUDAToolkit REQUIRED)
message(STATUS "cuda backend: ${CMAKE_CUDA_COMPILER} with ${CMAKE_CUDA_HOST_COMPILER}")

# Programs must link to the standard library of the C++ compiler, and not to that of an older host compiler.
set(CMAKE_CUDA_IMPLICIT_LINK_DIRECTORIES ${CUDAToolkit_LIBRARY_DIR})
set(CMAKE_CUDA_IMPLICIT_LINK_LIBRARIES "")
