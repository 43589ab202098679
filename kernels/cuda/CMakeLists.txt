# The cuda backend, where there is nvcc; elsewhere a backend that says it is absent. A program built here runs on
# machines without a GPU and without CUDA: cudart is linked in, cuBLAS is looked for when the backend is made.
if(CMAKE_CUDA_COMPILER)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cpp ${CMAKE_CURRENT_SOURCE_DIR}/*.cu)
  list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/absent.cpp)
  add_library(concerto_kernels_cuda STATIC ${sources})
  target_include_directories(concerto_kernels_cuda PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/nvidia)
  # Relaxed constexpr: kernels call what model/objective.hpp says of an entry. -Xptxas -v: the resources of each kernel,
  # which tests/cuda holds against their budgets.
  target_compile_options(concerto_kernels_cuda PRIVATE
    $<$<COMPILE_LANGUAGE:CUDA>:--expt-relaxed-constexpr -Xptxas=-v -Xcompiler=-Wall -lineinfo>)
  target_link_libraries(concerto_kernels_cuda PUBLIC concerto_flags PRIVATE concerto_kernels_cpu concerto_data concerto_model
    concerto_base fmt::fmt CUDA::cudart_static ${CMAKE_DL_LIBS})
  set(launcher ${PROJECT_SOURCE_DIR}/scripts/lib/keep_ptxas_report ${CMAKE_CUDA_COMPILER_LAUNCHER})
  set_target_properties(concerto_kernels_cuda PROPERTIES CUDA_COMPILER_LAUNCHER "${launcher}" UNITY_BUILD OFF)
else()
  add_library(concerto_kernels_cuda STATIC absent.cpp first_device.cpp)
  target_link_libraries(concerto_kernels_cuda PUBLIC concerto_flags PRIVATE concerto_base fmt::fmt)
endif()
