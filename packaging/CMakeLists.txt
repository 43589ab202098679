# What stands beside the programs where they are installed (manual pages, completions, the manual, examples), and the Debian
# package that `cpack` makes of it.
include(GNUInstallDirs)

install(TARGETS concerto concerto-launch RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES completion.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME concerto)
install(FILES completion.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME concerto-launch)
install(FILES completion.zsh DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions RENAME _concerto)
install(FILES ${PROJECT_SOURCE_DIR}/README.md ${PROJECT_SOURCE_DIR}/CHANGELOG.md ${PROJECT_SOURCE_DIR}/LICENSE
  DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs ${PROJECT_SOURCE_DIR}/configs DESTINATION ${CMAKE_INSTALL_DOCDIR})

find_program(HELP2MAN help2man)
if(HELP2MAN)
  set(pages ${CMAKE_CURRENT_BINARY_DIR}/man)
  add_custom_command(OUTPUT ${pages}/concerto.1
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/make-man-pages $<TARGET_FILE_DIR:concerto> ${pages}
    DEPENDS concerto concerto-launch ${CMAKE_CURRENT_SOURCE_DIR}/make-man-pages VERBATIM)
  add_custom_target(man_pages ALL DEPENDS ${pages}/concerto.1)
  install(DIRECTORY ${pages}/ DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
else()
  message(STATUS "No manual pages: help2man is not installed")
endif()

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME concerto)
set(CPACK_PACKAGE_CONTACT "The Concerto authors <concerto@localhost>")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION science)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "libcurl4 (>= 7.85.0), libsqlite3-0, libpq5")  # loaded on demand, which dpkg-shlibdeps cannot see
# dpkg-shlibdeps also misses a libstdc++ that is not from a package. Programs of build/toolchain use the system's.
if(NOT CMAKE_CXX_COMPILER MATCHES "/build/toolchain/bin/")
  string(APPEND CPACK_DEBIAN_PACKAGE_DEPENDS ", libstdc++6 (>= 16)")
endif()
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Matrix factorization engine for recommender systems")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "Concerto trains ALS, implicit ALS, iALS++ and SGD models on ratings or implicit
feedback, on one machine or across a cluster, and serves recommendations.")
include(CPack)
