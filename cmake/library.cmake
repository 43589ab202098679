# The library for programs outside Concerto, its headers, and the files that find_package and pkg-config read. It is
# installed as one archive. Inside another build, Concerto::concerto links the layers directly.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

set(public_layers api run recommend load machine config settings train kernels_cuda kernels_cpu kernels_reference model
  data table base)
list(TRANSFORM public_layers PREPEND concerto_)
list(TRANSFORM public_layers REPLACE "(.+)" "$<LINK_ONLY:\\1>" OUTPUT_VARIABLE linked_layers)
add_library(concerto_public INTERFACE)
add_library(Concerto::concerto ALIAS concerto_public)
target_compile_features(concerto_public INTERFACE cxx_std_23)
target_include_directories(concerto_public INTERFACE ${PROJECT_SOURCE_DIR}/include)
target_link_libraries(concerto_public INTERFACE ${linked_layers})
if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()

set(archive_script "CREATE libconcerto.a\n")  # ar reads no path with a space or an @
foreach(layer ${public_layers})
  string(APPEND archive_script "ADDLIB $<PATH:RELATIVE_PATH,$<TARGET_FILE:${layer}>,${PROJECT_BINARY_DIR}>\n")
endforeach()
set(archive ${PROJECT_BINARY_DIR}/libconcerto.a)
file(GENERATE OUTPUT ${PROJECT_BINARY_DIR}/libconcerto.mri CONTENT "${archive_script}SAVE\nEND\n")
add_custom_command(OUTPUT ${archive} COMMAND ${CMAKE_COMMAND} -E rm -f ${archive}
  COMMAND ${CMAKE_AR} -M < libconcerto.mri DEPENDS ${public_layers} WORKING_DIRECTORY ${PROJECT_BINARY_DIR})
add_custom_target(concerto_archive ALL DEPENDS ${archive})
install(FILES ${archive} DESTINATION ${CMAKE_INSTALL_LIBDIR})

set(CONCERTO_SYSTEM_LIBRARIES ${engine_system_libraries} ${TOMLPLUSPLUS_LDFLAGS})
if(NOT Iconv_IS_BUILT_IN)
  list(APPEND CONCERTO_SYSTEM_LIBRARIES -liconv)
endif()
if(CMAKE_CUDA_COMPILER)
  list(APPEND CONCERTO_SYSTEM_LIBRARIES -lcudart)
endif()
configure_package_config_file(${CMAKE_CURRENT_LIST_DIR}/ConcertoConfig.cmake.in ${PROJECT_BINARY_DIR}/ConcertoConfig.cmake
  INSTALL_DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Concerto PATH_VARS CMAKE_INSTALL_INCLUDEDIR CMAKE_INSTALL_LIBDIR)
# A program written against an earlier release keeps working, so this one answers a request for any of them.
write_basic_package_version_file(${PROJECT_BINARY_DIR}/ConcertoConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/ DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES ${PROJECT_BINARY_DIR}/ConcertoConfig.cmake ${PROJECT_BINARY_DIR}/ConcertoConfigVersion.cmake
  DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Concerto)

list(JOIN CONCERTO_SYSTEM_LIBRARIES " " CONCERTO_LINK_FLAGS)
file(RELATIVE_PATH CONCERTO_PREFIX_FROM_PC /prefix/${CMAKE_INSTALL_LIBDIR}/pkgconfig /prefix)
configure_file(${CMAKE_CURRENT_LIST_DIR}/concerto.pc.in ${PROJECT_BINARY_DIR}/concerto.pc @ONLY)
install(FILES ${PROJECT_BINARY_DIR}/concerto.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
