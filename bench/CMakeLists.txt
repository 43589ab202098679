# Benchmarks in C++; those that drive whole programs are scripts in end_to_end/.
set(CMAKE_UNITY_BUILD OFF)  # kernels are compiled as their own builds compile them

# The kernels are headers compiled for each instruction set, so this program compiles them again, under the same limits.
add_executable(bench_kernels kernels/kernels_bench.cpp kernels/sgd_bench.cpp kernels/reader_bench.cpp
  kernels/ceilings.cpp kernels/vector_kernels.cpp)
target_include_directories(bench_kernels PRIVATE ${PROJECT_SOURCE_DIR}/kernels/cpu kernels)
target_compile_definitions(bench_kernels PRIVATE
  $<TARGET_PROPERTY:concerto_kernels_cpu,COMPILE_DEFINITIONS>)
target_link_libraries(bench_kernels PRIVATE concerto_flags concerto_kernels_cpu concerto_model concerto_data concerto_base
  PkgConfig::HWY benchmark::benchmark fmt::fmt)

# Training on a simulated pool of many threads.
add_executable(bench_imbalance many_cores/imbalance.cpp many_cores/simulated_pool.cpp)
target_link_libraries(bench_imbalance PRIVATE concerto_flags concerto_train concerto_kernels_cpu concerto_model
  concerto_data concerto_base fmt::fmt)

# Communicators on loopback, beside plain sockets. The store is the tests'.
add_executable(bench_comm comm/all_gather_bench.cpp comm/socket_ring.cpp)
target_include_directories(bench_comm PRIVATE comm ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(bench_comm PRIVATE concerto_flags concerto_comm_gloo concerto_comm concerto_base benchmark::benchmark
  fmt::fmt)

# The processor time of a round of data over each transport.
add_executable(bench_exchange comm/exchange_cost.cpp)
target_include_directories(bench_exchange PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(bench_exchange PRIVATE concerto_flags concerto_comm_gloo concerto_comm_tls concerto_comm concerto_base
  fmt::fmt)


# A channel over TLS beside a bare stream of the same library.
add_executable(bench_channel comm/channel_bench.cpp)
target_link_libraries(bench_channel PRIVATE concerto_flags concerto_comm_tls concerto_comm concerto_base OpenSSL::SSL
  fmt::fmt)

# Both stores under a thousand clients. etcd is started as the tests start it.
add_executable(bench_store comm/store_bench.cpp ${PROJECT_SOURCE_DIR}/tests/support/etcd_process.cpp)
set_source_files_properties(${PROJECT_SOURCE_DIR}/tests/support/etcd_process.cpp PROPERTIES COMPILE_OPTIONS
  -Wno-conversion)
target_include_directories(bench_store PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(bench_store PRIVATE concerto_flags concerto_comm_embedded concerto_comm_etcd concerto_comm_tls
  concerto_comm concerto_base fmt::fmt)

# Epochs on many GPUs, predicted.
add_executable(bench_cluster_model comm/cluster_model.cpp comm/epoch_cost.cpp)
target_include_directories(bench_cluster_model PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(bench_cluster_model PRIVATE concerto_flags concerto_cluster_train concerto_data
  concerto_base fmt::fmt)

# The cpu backend's part of the GPU's time to quality.
add_executable(bench_target_on_cpu kernels/cuda/target_on_cpu.cpp kernels/cuda/target.cpp kernels/cuda/planted.cpp)
target_include_directories(bench_target_on_cpu PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(bench_target_on_cpu PRIVATE concerto_flags concerto_train concerto_kernels_cpu concerto_model
  concerto_data concerto_base fmt::fmt)

# The benchmarks of the CUDA backend, which need nvcc.
if(CMAKE_CUDA_COMPILER)
  file(GLOB cuda_bench CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/kernels/cuda/*.cpp
    ${CMAKE_CURRENT_SOURCE_DIR}/kernels/cuda/*.cu)
  list(REMOVE_ITEM cuda_bench ${CMAKE_CURRENT_SOURCE_DIR}/kernels/cuda/target_on_cpu.cpp)
  add_executable(bench_cuda ${cuda_bench})
  target_include_directories(bench_cuda PRIVATE kernels/cuda ${PROJECT_SOURCE_DIR}/kernels/cuda
    ${PROJECT_SOURCE_DIR}/kernels/cuda/nvidia ${PROJECT_SOURCE_DIR}/tests)
  target_compile_options(bench_cuda PRIVATE
    $<$<COMPILE_LANGUAGE:CUDA>:--expt-relaxed-constexpr -Xcompiler=-Wall -lineinfo>)
  target_link_libraries(bench_cuda PRIVATE concerto_flags concerto_kernels_cuda concerto_train concerto_model concerto_data
    concerto_base nlohmann_json::nlohmann_json fmt::fmt CUDA::cudart_static ${CMAKE_DL_LIBS})
endif()

# The same program on the host machine of the tests, and tests of what can be tested there.
if(CONCERTO_BUILD_TESTS)
  add_subdirectory(${PROJECT_SOURCE_DIR}/tests/unit/bench/kernels/cuda ${PROJECT_BINARY_DIR}/tests/unit/bench/kernels/cuda)
endif()
