cairn_library(cairn_settings SOURCES settings.cc DEPS cairn_daemon cairn_proto)
