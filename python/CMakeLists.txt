# The module concerto_mf._engine, which scikit-build-core puts into the wheel (see pyproject.toml).
find_package(Python 3.10 REQUIRED COMPONENTS Interpreter Development.Module)
find_package(nanobind CONFIG REQUIRED)

file(GLOB engine_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/engine/*.cpp)
# One binary for all versions of Python: what depends on them is in the package nanobind-backend.
nanobind_add_module(_engine BACKEND_MODULE nanobind_backend NOMINSIZE NB_SUPPRESS_WARNINGS ${engine_sources})
set(CONCERTO_ENGINE_ARCHIVE "" CACHE FILEPATH "A libconcerto.a of these sources, to link instead of compiling the engine")
if(CONCERTO_ENGINE_ARCHIVE)
  # This build's GPU backend comes first, so the linker takes nothing of the one in the archive.
  target_sources(_engine PRIVATE ${PROJECT_SOURCE_DIR}/kernels/cuda/absent.cpp)
  target_link_libraries(_engine PRIVATE concerto_flags ${CONCERTO_ENGINE_ARCHIVE} ${engine_system_libraries} ${CMAKE_DL_LIBS})
else()
  target_link_libraries(_engine PRIVATE concerto_flags concerto_library concerto_settings concerto_train
    concerto_kernels_cpu concerto_model concerto_data concerto_base)
endif()
install(TARGETS _engine LIBRARY DESTINATION concerto_mf)
