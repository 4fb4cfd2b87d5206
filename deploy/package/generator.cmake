# cpack reads this once it knows which kind of package it makes.
if(CPACK_GENERATOR STREQUAL DEB)
  list(APPEND CPACK_COMPONENTS_ALL debian)
endif()
