# The libraries of distributed training. Its folders are sorted by feature, but its libraries by what they may link:
# state machines use nothing but the base, trainers use no network, and the runtime drives both (see programs.cmake).
set(state_machine_list ${PROJECT_SOURCE_DIR}/src/cluster/state_machines.txt)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${state_machine_list})
file(STRINGS ${state_machine_list} state_machines REGEX "^[^#].*[.]cpp$")
list(TRANSFORM state_machines PREPEND ${PROJECT_SOURCE_DIR}/src/)

concerto_layer(node ${state_machines})
# The simulation has another header of the same name.
target_include_directories(concerto_node PRIVATE ${PROJECT_SOURCE_DIR}/src/cluster/planted/sound)

set(trainers interactions late_sums mirroring_pieces mirroring_way mirrors rotating_way routes row_codec sharded
  sharded_plan sharded_way tallies transfer wide_rows)
list(TRANSFORM trainers REPLACE ".+" "src/cluster/sync/\\0.cpp")
concerto_sources(cluster_trainers ${trainers} src/cluster/placement/shard_placement.cpp src/cluster/recovery/holdings.cpp
  src/cluster/recovery/lost_blocks.cpp src/cluster/recovery/training_recovery.cpp)
concerto_layer(cluster_train ${cluster_trainers} USES concerto_train concerto_node)

set(transports audit embedded etcd gloo nccl tls)
list(TRANSFORM transports PREPEND src/comm/ OUTPUT_VARIABLE transport_folders)
concerto_layer(comm src/comm EXCEPT ${transport_folders} USES Threads::Threads)
concerto_optimize(cluster_train comm QUICK -O1)
concerto_optimize(node RELEASE -O1 QUICK -Og)

# Transports, stores and the audit log.
concerto_layer(comm_audit src/comm/audit USES nlohmann_json::nlohmann_json OpenSSL::Crypto)
concerto_layer(comm_embedded src/comm/embedded USES concerto_comm)
concerto_layer(comm_etcd src/comm/etcd USES concerto_comm nlohmann_json::nlohmann_json OpenSSL::Crypto)
target_include_directories(concerto_comm_etcd SYSTEM PRIVATE ${CURL_INCLUDE_DIRS})  # libcurl is loaded when it is needed
if(Gloo_FOUND)
  concerto_layer(comm_gloo src/comm/gloo EXCEPT src/comm/gloo/absent.cpp USES concerto_comm_tls concerto_comm gloo)
  target_include_directories(concerto_comm_gloo SYSTEM PRIVATE ${GLOO_INCLUDE_DIRS} src/comm/gloo/uninstalled)
else()
  concerto_layer(comm_gloo src/comm/gloo EXCEPT src/comm/gloo/gloo_transport.cpp USES concerto_comm_tls concerto_comm)
endif()
concerto_layer(comm_nccl src/comm/nccl USES concerto_comm_gloo concerto_comm)
concerto_layer(comm_tls src/comm/tls USES concerto_comm OpenSSL::SSL)
target_include_directories(concerto_comm_tls SYSTEM PUBLIC ${BOOST_HEADERS})
concerto_optimize(comm_gloo comm_nccl comm_tls QUICK -Og)
concerto_optimize(comm_audit comm_embedded comm_etcd RELEASE -O1 QUICK -Og)
