# Installs Arrow's `libraries` in the wheel, under names of their own. The loader identifies a library by its name, so a
# pyarrow of the same release would otherwise share them, and with them the state of the S3 client and its shutdown.
set(folder ${CMAKE_INSTALL_PREFIX}/concerto_mf/lib)
set(files libconcerto_arrow.so)
foreach(library ${libraries})
  cmake_path(GET library FILENAME name)
  string(REPLACE ".so" "-concerto.so" private_name ${name})
  file(COPY_FILE ${library} ${folder}/${private_name})
  execute_process(COMMAND ${patchelf} --set-soname ${private_name} ${folder}/${private_name} COMMAND_ERROR_IS_FATAL ANY)
  list(APPEND files ${private_name})
  list(APPEND replacements --replace-needed ${name} ${private_name})
endforeach()
execute_process(COMMAND ${patchelf} ${replacements} ${files} WORKING_DIRECTORY ${folder} COMMAND_ERROR_IS_FATAL ANY)
