# The module concerto_mf._engine. scikit-build-core puts it into the wheel, with the shared engine and the programs.
find_package(nanobind CONFIG REQUIRED)

file(GLOB engine_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/engine/*.cpp)
# One binary for all versions of Python: what depends on them is in the package nanobind-backend.
nanobind_add_module(_engine BACKEND_MODULE nanobind_backend NOMINSIZE NB_SUPPRESS_WARNINGS ${engine_sources})
if(CONCERTO_QUICK_BUILD)
  target_compile_options(_engine PRIVATE -Og)
endif()
set_target_properties(_engine PROPERTIES BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN/lib")
set(CONCERTO_BUILT_PACKAGE "" CACHE PATH "The folder `package` of another build, to use instead of compiling the engine")
if(CONCERTO_BUILT_PACKAGE)
  set(package_folder ${CONCERTO_BUILT_PACKAGE})
  target_link_libraries(_engine PRIVATE concerto_flags ${package_folder}/lib/libconcerto_engine.so)
else()
  target_link_libraries(_engine PRIVATE concerto_flags concerto_engine)
  add_dependencies(_engine packaged_engine)
endif()
if(TARGET concerto_arrow)
  add_dependencies(_engine concerto_arrow)
endif()

install(TARGETS _engine LIBRARY DESTINATION concerto_mf COMPONENT python)
if(CMAKE_CUDA_COMPILER)  # The GPU report and packaging/wheel/repair.py read the CUDA version from this file.
  execute_process(COMMAND ${CMAKE_CUDA_COMPILER} --version OUTPUT_FILE ${CMAKE_CURRENT_BINARY_DIR}/nvcc-version.txt)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/nvcc-version.txt DESTINATION concerto_mf COMPONENT python)
endif()
foreach(file lib/libconcerto_engine.so bin/concerto bin/concerto-launch)
  cmake_path(GET file PARENT_PATH folder)
  install(PROGRAMS ${package_folder}/${file} DESTINATION concerto_mf/${folder} COMPONENT python)
  install(CODE "execute_process(COMMAND ${CMAKE_STRIP} \"\${CMAKE_INSTALL_PREFIX}/concerto_mf/${file}\"
    COMMAND_ERROR_IS_FATAL ANY)" COMPONENT python)
endforeach()
