# How the command line and the library find their cluster.
cairn_library(cairn_config SOURCES config_text.cc default_cluster.cc DEPS cairn_identity)
cairn_cold_code(cairn_config)
