# The libraries for programs outside Concerto, their headers, and the files that find_package and pkg-config read.
# Concerto::concerto trains and recommends. Concerto::cluster adds transports, stores and the audit log. Each is installed
# as one archive; inside another build, the targets have the same names and link the layers directly.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

# Adds the target Concerto::NAME for these layers and, unless Concerto is part of another build, the archive FILE.a.
#   concerto_public_library(NAME TARGET FILE ARCHIVE_TARGET layers...)
function(concerto_public_library name target file archive_target)
  list(TRANSFORM ARGN PREPEND concerto_ OUTPUT_VARIABLE layers)
  list(TRANSFORM layers REPLACE "(.+)" "$<LINK_ONLY:\\1>" OUTPUT_VARIABLE linked)
  add_library(${target} INTERFACE)
  add_library(Concerto::${name} ALIAS ${target})
  target_compile_features(${target} INTERFACE cxx_std_20)
  target_include_directories(${target} INTERFACE ${PROJECT_SOURCE_DIR}/include)
  target_link_libraries(${target} INTERFACE ${linked})
  if(NOT PROJECT_IS_TOP_LEVEL)
    return()
  endif()

  set(script "CREATE lib${file}.a\n")  # ar reads no path with a space or an @
  foreach(layer ${layers})
    string(APPEND script "ADDLIB $<PATH:RELATIVE_PATH,$<TARGET_FILE:${layer}>,${PROJECT_BINARY_DIR}>\n")
  endforeach()
  set(archive ${PROJECT_BINARY_DIR}/lib${file}.a)
  file(GENERATE OUTPUT ${PROJECT_BINARY_DIR}/lib${file}.mri CONTENT "${script}SAVE\nEND\n")
  add_custom_command(OUTPUT ${archive} COMMAND ${CMAKE_COMMAND} -E rm -f ${archive}
    COMMAND ${CMAKE_AR} -M < lib${file}.mri DEPENDS ${layers} WORKING_DIRECTORY ${PROJECT_BINARY_DIR})
  add_custom_target(${archive_target} ALL DEPENDS ${archive})
  install(FILES ${archive} DESTINATION ${CMAKE_INSTALL_LIBDIR})
endfunction()

concerto_public_library(concerto concerto_public concerto concerto_archive library pipeline recommend tune setup config
  settings cluster_train train comm node replication kernels_cuda kernels_cpu kernels_reference model data base)
if(CONCERTO_CLUSTER)
  concerto_public_library(cluster concerto_public_cluster concerto_cluster concerto_cluster_archive
    comm_audit comm_etcd comm_nccl comm_gloo comm_inproc comm_tls comm_embedded)
  target_link_libraries(concerto_public_cluster INTERFACE concerto_public)
endif()
if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()

set(CONCERTO_SYSTEM_LIBRARIES ${engine_system_libraries} ${TOMLPLUSPLUS_LDFLAGS})
if(NOT Iconv_IS_BUILT_IN)
  list(APPEND CONCERTO_SYSTEM_LIBRARIES -liconv)
endif()
if(CMAKE_CUDA_COMPILER)
  list(APPEND CONCERTO_SYSTEM_LIBRARIES -lcudart)
endif()
set(CONCERTO_CLUSTER_LIBRARIES -lssl -lcrypto)
if(Gloo_FOUND)
  list(PREPEND CONCERTO_CLUSTER_LIBRARIES -lgloo)
endif()
configure_package_config_file(${CMAKE_CURRENT_LIST_DIR}/ConcertoConfig.cmake.in ${PROJECT_BINARY_DIR}/ConcertoConfig.cmake
  INSTALL_DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Concerto PATH_VARS CMAKE_INSTALL_INCLUDEDIR CMAKE_INSTALL_LIBDIR)
# A program written against an earlier release keeps working, so this one answers a request for any of them.
write_basic_package_version_file(${PROJECT_BINARY_DIR}/ConcertoConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/ DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES ${PROJECT_BINARY_DIR}/ConcertoConfig.cmake ${PROJECT_BINARY_DIR}/ConcertoConfigVersion.cmake
  DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Concerto)

list(JOIN CONCERTO_SYSTEM_LIBRARIES " " CONCERTO_LINK_FLAGS)
list(JOIN CONCERTO_CLUSTER_LIBRARIES " " CONCERTO_CLUSTER_LINK_FLAGS)
file(RELATIVE_PATH CONCERTO_PREFIX_FROM_PC /prefix/${CMAKE_INSTALL_LIBDIR}/pkgconfig /prefix)
set(packages concerto)
if(CONCERTO_CLUSTER)
  list(APPEND packages concerto-cluster)
endif()
foreach(package ${packages})
  configure_file(${CMAKE_CURRENT_LIST_DIR}/${package}.pc.in ${PROJECT_BINARY_DIR}/${package}.pc @ONLY)
  install(FILES ${PROJECT_BINARY_DIR}/${package}.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
endforeach()
