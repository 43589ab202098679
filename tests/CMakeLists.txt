# The test programs and scripts. Unit tests have the path of their source below tests/unit, and each program takes all
# sources below its folders. schedule.cmake says which tests run when.

# Compiling tests takes longer than running most of them: with a sanitizer twice as long with -O1 as with -O0.
set(test_options -Wno-conversion ${uncounted_branches})
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  list(APPEND test_options -Og -g0 ${fewer_passes})
elseif(CMAKE_CXX_FLAGS_DEBUG MATCHES "-fsanitize=")
  list(APPEND test_options -O0)
endif()

if(CONCERTO_HAS_LLD)
  add_link_options(-fuse-ld=lld)
endif()

# With stacks on the heap the fibers of support/simt take six times as long. Reports, and suppressions, need names.
find_program(symbolizer NAMES llvm-symbolizer-22 llvm-symbolizer)
set(sanitizer_settings ASAN_OPTIONS=detect_stack_use_after_return=0:external_symbolizer_path=${symbolizer}
  TSAN_OPTIONS=external_symbolizer_path=${symbolizer})

# These sources are compiled alone, as in cmake/layers.cmake.
set_source_files_properties(${sources_compiled_alone} conformance/store/store_test.cpp
  unit/comm/tls/network_test.cpp unit/config/sweep_test.cpp
  unit/table/parser/reader_random_test.cpp unit/kernels/cpu/sgd/sgd_epoch_test.cpp
  unit/launcher/options/schedulers_test.cpp unit/launcher/plan_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# The headers of all tests are compiled once, and so is the conformance suite of the backends.
add_library(concerto_test_headers OBJECT ${empty_source})
target_precompile_headers(concerto_test_headers PRIVATE ${precompiled_headers} <gtest/gtest.h> <gmock/gmock.h>)
file(GLOB conformance_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/conformance/*_test.cpp)
add_library(concerto_conformance OBJECT ${conformance_sources} ${PROJECT_SOURCE_DIR}/src/machine/resident.cpp)
target_precompile_headers(concerto_conformance REUSE_FROM concerto_test_headers)
foreach(target concerto_test_headers concerto_conformance)
  target_include_directories(${target} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
  target_compile_options(${target} PRIVATE ${test_options})
  target_link_libraries(${target} PRIVATE concerto_flags GTest::gmock)
endforeach()

#   concerto_test_program(NAME "SOURCES" libraries...)
function(concerto_test_program name sources)
  add_executable(${name}_test ${sources})
  target_include_directories(${name}_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
  target_compile_options(${name}_test PRIVATE ${test_options})
  target_precompile_headers(${name}_test REUSE_FROM concerto_test_headers)
  target_link_libraries(${name}_test PRIVATE ${ARGN} concerto_base GTest::gmock GTest::gtest_main)
  add_test(NAME ${name} COMMAND ${name}_test)
  set_tests_properties(${name} PROPERTIES TIMEOUT 3000 ENVIRONMENT
    "CONCERTO_SOURCE=${PROJECT_SOURCE_DIR};CONCERTO_TEST_DATA=${PROJECT_SOURCE_DIR}/../shared/data;${sanitizer_settings}")
endfunction()

# Adds a program of all sources below FOLDERS, which may contain EXCEPT and more folders, as in concerto_sources().
#   concerto_test(NAME "FOLDERS" libraries...)
function(concerto_test name folders)
  list(TRANSFORM folders PREPEND tests/ REGEX /)
  concerto_sources(sources ${folders})
  concerto_test_program(${name} "${sources}" ${ARGN})
  if(folders MATCHES "^tests/unit/")
    set_tests_properties(${name} PROPERTIES LABELS unit)
    set_property(GLOBAL APPEND PROPERTY unit_test_programs ${name}_test)
  endif()
endfunction()

# The cuda backend on the host machine of support/simt: its own sources, compiled as C++.
file(GLOB_RECURSE cuda_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/kernels/cuda/*.cpp ${PROJECT_SOURCE_DIR}/kernels/cuda/*.cu)
file(GLOB simt_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/support/simt/*.cpp)
list(FILTER cuda_sources EXCLUDE REGEX "/kernels/cuda/(absent[.]cpp|nvidia/)")
set_source_files_properties(${cuda_sources} PROPERTIES LANGUAGE CXX)
add_library(concerto_kernels_cuda_on_host OBJECT ${cuda_sources} ${simt_sources})
target_include_directories(concerto_kernels_cuda_on_host PUBLIC ${PROJECT_SOURCE_DIR}/kernels/cuda
  ${CMAKE_CURRENT_SOURCE_DIR}/support/simt PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
# The simulated GPU tells waits apart by their return addresses.
set_source_files_properties(${PROJECT_SOURCE_DIR}/kernels/cuda/runtime/transfers.cpp PROPERTIES COMPILE_OPTIONS
  "-fno-optimize-sibling-calls;-fno-inline-functions" SKIP_PRECOMPILE_HEADERS ON)
target_compile_options(concerto_kernels_cuda_on_host PRIVATE -Wno-conversion -Wno-unknown-pragmas
  -fno-strict-aliasing)  # as nvcc compiles kernels
concerto_precompile(concerto_kernels_cuda_on_host)
set_target_properties(concerto_kernels_cuda_on_host PROPERTIES UNITY_BUILD OFF)  # as nvcc compiles kernels
target_link_libraries(concerto_kernels_cuda_on_host PUBLIC concerto_flags PRIVATE concerto_kernels_cpu concerto_data
  concerto_model concerto_base fmt::fmt ${BOOST_CONTEXT} fake_cudart)

# Communicators between the threads of one process.
concerto_layer(comm_inproc tests/support/inproc_communicator.cpp USES concerto_comm)
target_include_directories(concerto_comm_inproc PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
concerto_precompile(concerto_comm_inproc -Og)

concerto_test(base "unit/base;unit/io")
concerto_test(table unit/table concerto_data concerto_table)
concerto_test(data unit/data concerto_data)
concerto_test(model unit/model concerto_model concerto_data)
concerto_test(replication "unit/cluster/relaxed;unit/cluster/placement;unit/bench/comm" concerto_cluster_train concerto_data)
target_sources(replication_test PRIVATE ${PROJECT_SOURCE_DIR}/bench/comm/epoch_cost.cpp)
target_include_directories(replication_test PRIVATE ${PROJECT_SOURCE_DIR}/bench/comm)
# The simulation of clusters: the state machines, compiled so that bugs can be planted in them.
concerto_sources(sim_sources tests/sim)
add_executable(concerto-sim ${sim_sources} ${state_machines})
concerto_precompile(concerto-sim -O1)
target_include_directories(concerto-sim PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/sim/planted)
target_compile_options(concerto-sim PRIVATE -Wno-conversion)
target_link_libraries(concerto-sim PRIVATE concerto_comm concerto_base fmt::fmt CLI11::CLI11)
# Two halves, for two cores; with a sanitizer a seed takes twenty times as long. It ends with what it found.
set(sim_seeds 1000)
set(planted_seeds 10000)
if(CMAKE_BUILD_TYPE STREQUAL "Debug")
  set(sim_seeds 100)
  set(planted_seeds 0)
endif()
math(EXPR second_seed "${sim_seeds} + 1")
add_test(NAME sim COMMAND concerto-sim --seeds ${sim_seeds})
add_test(NAME sim_more COMMAND concerto-sim --seeds ${sim_seeds} --first-seed ${second_seed})
if(planted_seeds GREATER 0)
  add_test(NAME sim_planted COMMAND concerto-sim --planted --seeds ${planted_seeds})
  set_tests_properties(sim_planted PROPERTIES PROCESSORS 2)
endif()

# The consistency levels in virtual time, with real arithmetic.
add_executable(concerto-levels virtual_time/job.cpp virtual_time/main.cpp)
concerto_precompile(concerto-levels -Og)
set_target_properties(concerto-levels PROPERTIES UNITY_BUILD OFF)
target_include_directories(concerto-levels PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(concerto-levels PRIVATE concerto_runtime concerto_cluster_train concerto_comm_inproc
  concerto_load concerto_base CLI11::CLI11)

# The store's machine, service and protocol are private headers: its parts are tested one by one, and whole in conformance.
concerto_test(comm_embedded unit/comm/embedded concerto_comm_embedded concerto_comm)
target_sources(comm_embedded_test PRIVATE support/inproc_network.cpp)
concerto_test(comm_tls unit/comm/tls concerto_comm_tls concerto_comm_embedded concerto_comm)
concerto_test(comm_audit unit/comm/audit concerto_comm_audit nlohmann_json::nlohmann_json)
concerto_test(comm_etcd unit/comm/etcd concerto_comm_etcd)
concerto_test(config unit/config concerto_config concerto_data)
concerto_test(kernels_cuda unit/kernels/cuda concerto_train concerto_kernels_cuda_on_host concerto_kernels_reference
  concerto_model concerto_data PkgConfig::TOMLPLUSPLUS)
set_target_properties(kernels_cuda_test PROPERTIES UNITY_BUILD OFF)  # nearly all have the same private names
set_source_files_properties(unit/kernels/cuda/als/occupancy_test.cpp PROPERTIES COMPILE_OPTIONS -Wno-unknown-pragmas)
add_test(NAME kernels_cuda_solvers COMMAND kernels_cuda_test)  # schedule.cmake divides the cases between the two.
set_tests_properties(kernels_cuda_solvers PROPERTIES TIMEOUT 3000 ENVIRONMENT "${sanitizer_settings}")
concerto_test(kernels_cpu unit/kernels/cpu concerto_kernels_cpu concerto_kernels_reference concerto_model concerto_data)
target_include_directories(kernels_cpu_test PRIVATE ${PROJECT_SOURCE_DIR}/kernels/cpu)
# It links none of the cluster code, and so shows that one machine does not need any.
concerto_test(train unit/train concerto_train concerto_kernels_cpu concerto_kernels_reference concerto_model concerto_data)
# The public headers as an earlier release declared them.
concerto_test(compatibility_headers compatibility/headers concerto_api concerto_config concerto_cluster_train concerto_train concerto_kernels_cuda
  concerto_kernels_cpu concerto_kernels_reference concerto_model concerto_data)
concerto_test(launcher unit/launcher concerto_launcher concerto_node concerto_comm_embedded concerto_comm)
target_sources(launcher_test PRIVATE support/inproc_network.cpp)
set(cluster_libraries concerto_runtime concerto_cluster_train concerto_comm_inproc concerto_kernels_cpu concerto_kernels_reference)
set(synchronous_folders unit/cluster/sync unit/cluster/checkpoint unit/cluster/recovery)
concerto_test(cluster_sync "${synchronous_folders};EXCEPT;unit/cluster/sync/gpu_test.cpp" ${cluster_libraries})
concerto_test(cluster_control "unit/cluster;EXCEPT;${synchronous_folders};unit/cluster/relaxed;unit/cluster/placement"
  ${cluster_libraries})
target_sources(cluster_control_test PRIVATE support/inproc_network.cpp)
concerto_test(cli "unit/cli;unit/load;unit/machine;unit/recommend;unit/run;EXCEPT;unit/cli/cuda;unit/cli/bench/relay"
  concerto_cli concerto_comm_inproc)
target_compile_definitions(cli_test PRIVATE CONCERTO_HAS_CHART_JS=$<BOOL:${CONCERTO_CHART_JS}>)
concerto_test(library unit/api concerto_api)
add_executable(library_front_end EXCLUDE_FROM_ALL support/library_front_end/main.cpp)  # for scripts/test-python
target_compile_options(library_front_end PRIVATE -O0)
target_link_libraries(library_front_end PRIVATE concerto_flags concerto_api nlohmann_json::nlohmann_json)
concerto_test(serve "unit/serve;unit/monitor" concerto_monitor concerto_http concerto_node concerto_serve
  concerto_runtime concerto_recommend concerto_load concerto_config concerto_comm concerto_kernels_cpu concerto_model concerto_data)
list(TRANSFORM transports PREPEND unit/comm/ OUTPUT_VARIABLE transport_tests)
concerto_test(comm "unit/comm;EXCEPT;${transport_tests}" concerto_comm)

# A libnccl that does what it is told, and a libcudart that holds the simulated GPU; loaded as the real ones are.
add_library(fake_nccl SHARED support/fake_nccl/fake_nccl.cpp support/fake_nccl/process_links.cpp)
add_library(fake_cudart SHARED support/fake_nccl/fake_cudart.cpp support/fake_nccl/simulated_gpu.cpp)
foreach(library fake_nccl fake_cudart)
  target_include_directories(${library} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
  target_compile_options(${library} PRIVATE -Wno-conversion)
  target_link_libraries(${library} PRIVATE concerto_flags Threads::Threads)
endforeach()
target_sources(fake_cudart PRIVATE ${PROJECT_SOURCE_DIR}/src/base/check.cpp)
target_link_libraries(fake_nccl PRIVATE fake_cudart)
# The doctor calls NCCL through its C interface, where a status is an int. The real library has no check of that type.
target_compile_options(fake_nccl PRIVATE $<$<CXX_COMPILER_ID:Clang>:-fno-sanitize=function>)
concerto_test(comm_nccl unit/comm/nccl concerto_comm_nccl concerto_comm_gloo concerto_comm)
target_sources(comm_nccl_test PRIVATE support/thread_sanitizer_settings.cpp)

# The program with the cuda backend on the host machine. The library of the command asks for the device's backend; naming its
# file alone leaves that out.
set(program_rooms concerto_cli concerto_serve concerto_api concerto_bench_runner concerto_doctor concerto_runtime
  concerto_monitor concerto_http concerto_run concerto_recommend concerto_load concerto_machine)
list(TRANSFORM program_rooms REPLACE "(.+)" "$<TARGET_FILE:\\1>" OUTPUT_VARIABLE program_files)
set(emulated_libraries ${program_files} concerto_relay concerto_config concerto_settings concerto_cluster_train concerto_train concerto_node
  concerto_comm_audit concerto_comm_gloo concerto_comm_nccl concerto_comm_etcd concerto_comm_embedded concerto_comm_tls
  concerto_comm concerto_kernels_cuda_on_host concerto_kernels_cpu concerto_kernels_reference concerto_model concerto_data
  CLI11::CLI11 spdlog::spdlog)
concerto_test(cli_cuda unit/cli/cuda ${emulated_libraries})
add_dependencies(cli_cuda_test ${program_rooms})
concerto_test_program(cluster_cuda unit/cluster/sync/gpu_test.cpp ${emulated_libraries} concerto_comm_inproc)
add_dependencies(cluster_cuda_test ${program_rooms})
add_executable(concerto-emulated ${PROJECT_SOURCE_DIR}/src/cli/main.cpp)
target_link_libraries(concerto-emulated PRIVATE ${emulated_libraries} concerto_base)
add_dependencies(concerto-emulated ${program_rooms})
# The same for the Python package, whose tests load this library in place of the wheel's.
concerto_shared_engine(emulated_engine ${CMAKE_CURRENT_BINARY_DIR}/emulated_engine)
target_link_libraries(emulated_engine PRIVATE concerto_kernels_cuda_on_host)
set_target_properties(emulated_engine PROPERTIES EXCLUDE_FROM_ALL ON)

# The suite of the backends, linked with each list of cases. Both cuda libraries define the cuda backend: a program has one
# of them.
set(conformance_libraries concerto_train concerto_kernels_reference concerto_model concerto_data)
concerto_test_program(conformance "$<TARGET_OBJECTS:concerto_conformance>;conformance/cases_cpu_and_device.cpp"
  concerto_kernels_cuda concerto_kernels_cpu ${conformance_libraries})
concerto_test_program(conformance_cuda_on_host
  "$<TARGET_OBJECTS:concerto_conformance>;conformance/cases_cuda_on_host.cpp"
  concerto_kernels_cuda_on_host ${conformance_libraries})
# The longest test by far: two halves of its cases, for two cores.
add_test(NAME conformance_cuda_on_host_more COMMAND conformance_cuda_on_host_test)
set_tests_properties(conformance_cuda_on_host_more PROPERTIES TIMEOUT 3000 ENVIRONMENT
  "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=1;${sanitizer_settings}")
set_property(TEST conformance_cuda_on_host APPEND PROPERTY ENVIRONMENT "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=0")
# The stores' suite: the embedded one on a network of this process, and real etcds where etcd is installed.
concerto_test(conformance_store conformance/store concerto_comm_embedded concerto_comm_etcd concerto_comm)
target_sources(conformance_store_test PRIVATE support/etcd_process.cpp support/inproc_network.cpp)
# The channels' and meshes' suite: over memory, TLS and plain TCP.
concerto_test(conformance_channel conformance/channel concerto_comm_tls concerto_comm OpenSSL::SSL)
target_sources(conformance_channel_test PRIVATE support/inproc_network.cpp)
# The relay of src/cli/bench as a program, for tests of slow networks.
add_executable(relay support/relay/main.cpp)
target_link_libraries(relay PRIVATE concerto_flags concerto_relay concerto_base fmt::fmt Threads::Threads)
concerto_test(relay unit/cli/bench/relay concerto_relay)
target_compile_options(relay PRIVATE -Wno-conversion)
# One suite for all communicators; its own program, because it forks.
concerto_test(conformance_communicator conformance/communicator concerto_comm_gloo concerto_comm_inproc concerto_comm_nccl
  concerto_comm_tls concerto_comm rt)
target_sources(conformance_communicator_test PRIVATE support/thread_sanitizer_settings.cpp)
if(CMAKE_CXX_FLAGS_DEBUG MATCHES "fsanitize=thread")
  target_sources(concerto PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/support/thread_sanitizer_settings.cpp)
endif()
foreach(program comm_nccl_test conformance_communicator_test)
  target_compile_definitions(${program} PRIVATE CONCERTO_FAKE_NCCL="$<TARGET_FILE_NAME:fake_nccl>")
  # With this folder in the definition, other checkouts could not use the cached objects.
  set_target_properties(${program} PROPERTIES BUILD_RPATH ${CMAKE_CURRENT_BINARY_DIR})
  add_dependencies(${program} fake_nccl)
endforeach()

# Each script has the name of its folder as its label.
file(GLOB_RECURSE scripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/lint/*_test.py ${CMAKE_CURRENT_SOURCE_DIR}/e2e/*_test.py
  ${CMAKE_CURRENT_SOURCE_DIR}/compatibility/*_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  cmake_path(GET script PARENT_PATH folder)
  cmake_path(GET folder FILENAME label)
  list(APPEND script_tests ${name})
  add_test(NAME ${name} COMMAND Python3::Interpreter ${script})
  set_tests_properties(${name} PROPERTIES LABELS ${label} TIMEOUT 900 ENVIRONMENT
    "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/e2e:${CMAKE_CURRENT_SOURCE_DIR}/e2e/commands;CONCERTO=$<TARGET_FILE:concerto>;CONCERTO_EMULATED=$<TARGET_FILE:concerto-emulated>;CONCERTO_LAUNCH=$<TARGET_FILE:concerto-launch>;CONCERTO_SOURCE=${PROJECT_SOURCE_DIR};CONCERTO_TEST_DATA=${PROJECT_SOURCE_DIR}/../shared/data;CONCERTO_FAKE_NCCL=$<TARGET_FILE:fake_nccl>;CONCERTO_FAKE_CUDART=$<TARGET_FILE:fake_cudart>;CONCERTO_TCP_TRANSPORT=$<IF:$<BOOL:${Gloo_FOUND}>,gloo,channel>;${sanitizer_settings}")
endforeach()

# Kernels against their budgets of registers: a script that reads what the device compiler said of every object. Where
# there is no nvcc it only tests itself, and says so.
set(cuda_objects "")
if(CMAKE_CUDA_COMPILER)
  set(cuda_objects ${CMAKE_CURRENT_BINARY_DIR}/cuda_objects.txt)
  file(GENERATE OUTPUT ${cuda_objects} CONTENT
    "$<JOIN:$<FILTER:$<TARGET_OBJECTS:concerto_kernels_cuda>,INCLUDE,[.]cu[.]o$>,\n>\n")
endif()
add_test(NAME ptxas_budget_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/cuda/ptxas_budget_test.py)
set_tests_properties(ptxas_budget_test PROPERTIES ENVIRONMENT "CONCERTO_CUDA_OBJECTS=${cuda_objects}")

include(schedule.cmake)

# What scripts/test --quick builds.
add_custom_target(unit_tests)
get_property(programs GLOBAL PROPERTY unit_test_programs)
foreach(program ${programs})
  get_target_property(is_left_out ${program} EXCLUDE_FROM_ALL)
  if(NOT is_left_out)
    add_dependencies(unit_tests ${program})
  endif()
endforeach()
