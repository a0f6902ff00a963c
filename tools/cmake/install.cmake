# `cmake --install`: the archives, the headers, the CMake package and the programs.
include(GNUInstallDirs)

set(sotto_package_directory "${CMAKE_INSTALL_LIBDIR}/cmake/sotto")
install(TARGETS sotto_library sotto_testing EXPORT sottoTargets
        INCLUDES DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}")
if(TARGET sotto_server)
  install(TARGETS sotto_server EXPORT sottoTargets)
endif()
install(DIRECTORY gossip/include/sotto TYPE INCLUDE)
install(EXPORT sottoTargets NAMESPACE sotto:: DESTINATION "${sotto_package_directory}")
install(FILES "${CMAKE_CURRENT_LIST_DIR}/sottoConfig.cmake" "${sotto_version_file}"
        DESTINATION "${sotto_package_directory}")
install(FILES LICENSE DESTINATION "${CMAKE_INSTALL_DATADIR}/doc/sotto")
if(SOTTO_PROGRAMS)
  install(TARGETS sottod sotto sotto-web)
endif()
