# What the Python wheel contains of the engine: one shared library, and the two programs as small files that use it. They
# are built in the folder `package`, with the layout that they have in the wheel.
set(package_folder ${PROJECT_BINARY_DIR}/package)

# The Python module and the launcher call into these libraries, so all their code is included and exported.
set(exported_layers cli api run recommend load machine settings train kernels_cpu model data table base
  monitor node comm comm_audit comm_embedded comm_etcd comm_gloo comm_tls)
list(TRANSFORM exported_layers PREPEND concerto_)
list(TRANSFORM exported_layers REPLACE "(.+)" "$<TARGET_OBJECTS:\\1>" OUTPUT_VARIABLE exported_objects)

# Adds the shared library, which is built in FOLDER.
function(concerto_shared_engine target folder)
  add_library(${target} SHARED ${exported_objects})
  target_link_libraries(${target} PRIVATE ${exported_layers})
  # Hiding the rest keeps this CUDA runtime apart from that of other Python packages.
  target_link_options(${target} PRIVATE LINKER:--exclude-libs,ALL LINKER:-Bsymbolic LINKER:--no-undefined)
  # pip puts NVIDIA's packages into these folders. The last two are those of CUDA 12.
  set(nvidia_folders cu13 nccl cublas cuda_runtime)
  list(TRANSFORM nvidia_folders REPLACE ".+" "$ORIGIN/../../nvidia/\\0/lib")
  set_target_properties(${target} PROPERTIES OUTPUT_NAME concerto_engine LIBRARY_OUTPUT_DIRECTORY ${folder}
    LINKER_LANGUAGE CXX BUILD_WITH_INSTALL_RPATH ON
    INSTALL_RPATH "${nvidia_folders}")
endfunction()

concerto_shared_engine(concerto_engine ${package_folder}/lib)
add_executable(packaged_concerto src/cli/main.cpp)
add_executable(packaged_concerto-launch launcher/main.cpp $<TARGET_OBJECTS:concerto_launcher>)
target_include_directories(packaged_concerto-launch PRIVATE ${PROJECT_SOURCE_DIR}/launcher)
foreach(program concerto concerto-launch)
  target_link_libraries(packaged_${program} PRIVATE concerto_flags concerto_engine Threads::Threads)
  set_target_properties(packaged_${program} PROPERTIES OUTPUT_NAME ${program} RUNTIME_OUTPUT_DIRECTORY ${package_folder}/bin
    BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN/../lib")
endforeach()
set_target_properties(concerto_engine packaged_concerto packaged_concerto-launch PROPERTIES EXCLUDE_FROM_ALL ON)
add_custom_target(packaged_engine DEPENDS packaged_concerto packaged_concerto-launch)
