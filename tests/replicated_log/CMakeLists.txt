cairn_library(cairn_model_kv SOURCES model_kv.cc DEPS cairn_common)
