# The library for programs of others: one archive of all layers that it needs, its headers, and what find_package and
# pkg-config read. As a part of another build the target Concerto::concerto is the same.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

add_library(concerto_public INTERFACE)
add_library(Concerto::concerto ALIAS concerto_public)
target_compile_features(concerto_public INTERFACE cxx_std_20)
target_include_directories(concerto_public INTERFACE ${PROJECT_SOURCE_DIR}/include)
target_link_libraries(concerto_public INTERFACE $<LINK_ONLY:concerto_library> $<LINK_ONLY:concerto_config>
  $<LINK_ONLY:concerto_cluster_train> $<LINK_ONLY:concerto_comm>)

if(NOT PROJECT_IS_TOP_LEVEL)
  return()  # who builds it as a part of something else needs no archive, and installs their own
endif()

set(layers library pipeline recommend tune setup config settings cluster_train train comm node replication kernels_cuda kernels_cpu kernels_reference model data base)
set(archive ${PROJECT_BINARY_DIR}/libconcerto.a)
set(script "CREATE libconcerto.a\n")  # ar reads no path with a space or an @
set(targets "")
foreach(layer ${layers})
  string(APPEND script "ADDLIB $<PATH:RELATIVE_PATH,$<TARGET_FILE:concerto_${layer}>,${PROJECT_BINARY_DIR}>\n")
  list(APPEND targets concerto_${layer})
endforeach()
file(GENERATE OUTPUT ${PROJECT_BINARY_DIR}/libconcerto.mri CONTENT "${script}SAVE\nEND\n")
add_custom_command(OUTPUT ${archive} COMMAND ${CMAKE_COMMAND} -E rm -f ${archive}
  COMMAND ${CMAKE_AR} -M < libconcerto.mri DEPENDS ${targets} WORKING_DIRECTORY ${PROJECT_BINARY_DIR})
add_custom_target(concerto_archive ALL DEPENDS ${archive})

set(CONCERTO_SYSTEM_LIBRARIES -lfmt -ltomlplusplus -lsimdjson -lutf8proc -lhwy -lxxhash -lzstd -lz -lbz2 -llzma)
if(CMAKE_CUDA_COMPILER)
  list(APPEND CONCERTO_SYSTEM_LIBRARIES -lcudart)
endif()
configure_package_config_file(${CMAKE_CURRENT_LIST_DIR}/ConcertoConfig.cmake.in ${PROJECT_BINARY_DIR}/ConcertoConfig.cmake
  INSTALL_DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Concerto PATH_VARS CMAKE_INSTALL_INCLUDEDIR CMAKE_INSTALL_LIBDIR)
write_basic_package_version_file(${PROJECT_BINARY_DIR}/ConcertoConfigVersion.cmake COMPATIBILITY SameMinorVersion)
list(JOIN CONCERTO_SYSTEM_LIBRARIES " " CONCERTO_LINK_FLAGS)
file(RELATIVE_PATH CONCERTO_PREFIX_FROM_PC /prefix/${CMAKE_INSTALL_LIBDIR}/pkgconfig /prefix)
configure_file(${CMAKE_CURRENT_LIST_DIR}/concerto.pc.in ${PROJECT_BINARY_DIR}/concerto.pc @ONLY)

install(FILES ${archive} DESTINATION ${CMAKE_INSTALL_LIBDIR})
install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/ DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES ${PROJECT_BINARY_DIR}/ConcertoConfig.cmake ${PROJECT_BINARY_DIR}/ConcertoConfigVersion.cmake
  DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Concerto)
install(FILES ${PROJECT_BINARY_DIR}/concerto.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
