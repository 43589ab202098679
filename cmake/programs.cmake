# The programs concerto and concerto-launch. All but their main functions is in libraries, so that tests can call it.

set(spdlog_library spdlog::spdlog)
if(SKBUILD)  # The compiled spdlog of conda-forge needs a newer libstdc++ than a portable wheel may.
  set(spdlog_library spdlog::spdlog_header_only)
endif()

# Ninja starts libraries in about this order, so the slowest come first and the build ends with all cores busy.
concerto_layer(cli src/cli EXCEPT src/cli/main.cpp src/cli/bench src/cli/doctor
  USES concerto_serve concerto_api concerto_bench_runner concerto_doctor
  concerto_runtime concerto_monitor concerto_http CLI11::CLI11 ${spdlog_library} nlohmann_json::nlohmann_json)
# The linker keeps the first copy of each inline function, so the most optimized libraries come first.
set(optimized_objects base kernels_cpu train table data serve http recommend model run load machine cluster_train comm)
list(TRANSFORM optimized_objects REPLACE ".+" "$<TARGET_OBJECTS:concerto_\\0>")
add_executable(concerto src/cli/main.cpp ${optimized_objects})
target_link_libraries(concerto PRIVATE concerto_cli)
if(TARGET concerto_arrow)
  add_dependencies(concerto concerto_arrow)
endif()

concerto_layer(launcher launcher EXCEPT launcher/main.cpp USES concerto_monitor concerto_node concerto_comm_audit concerto_comm_etcd
  concerto_comm_embedded concerto_comm_tls CLI11::CLI11 nlohmann_json::nlohmann_json)
target_include_directories(concerto_launcher PUBLIC ${PROJECT_SOURCE_DIR}/launcher)
add_executable(concerto-launch launcher/main.cpp)
target_link_libraries(concerto-launch PRIVATE concerto_launcher)

concerto_layer(runtime src/cluster EXCEPT ${state_machines} ${cluster_trainers}
  USES concerto_monitor concerto_run concerto_config concerto_cluster_train concerto_node concerto_comm_nccl concerto_comm_gloo
  concerto_comm_audit concerto_comm_etcd concerto_comm_embedded concerto_comm_tls nlohmann_json::nlohmann_json)
concerto_layer(doctor src/cli/doctor USES concerto_runtime nlohmann_json::nlohmann_json)
concerto_layer(http src/http USES concerto_comm_tls concerto_comm nlohmann_json::nlohmann_json OpenSSL::SSL)
concerto_layer(monitor src/monitor USES concerto_http concerto_node concerto_comm nlohmann_json::nlohmann_json)
concerto_embed_page(monitor monitor job_page.hpp monitor::page_skeleton=index.html)
concerto_layer(serve src/serve
  USES concerto_http concerto_runtime concerto_recommend concerto_comm_tls nlohmann_json::nlohmann_json OpenSSL::SSL)
concerto_embed_page(serve serve pages.hpp serve::api_description=openapi.json serve::api_page=docs.html serve::model_page=index.html)

concerto_layer(relay src/cli/bench/relay USES Threads::Threads)
concerto_layer(bench_runner src/cli/bench EXCEPT src/cli/bench/relay
  USES concerto_relay concerto_load concerto_config concerto_comm nlohmann_json::nlohmann_json)
concerto_embed_page(bench_runner cli/bench page.hpp bench::page_skeleton=index.html)

concerto_small_batches(7 serve)
concerto_small_batches(16 cli runtime)
concerto_optimize(http serve QUICK -O1)
concerto_optimize(bench_runner cli doctor launcher monitor relay runtime RELEASE -O1 QUICK -Og)
