cairn_library(cairn_jobs_model SOURCES full_size/jobs_hardware.cc full_size/jobs_model.cc DEPS cairn_master_fakes cairn_chunkserver)
cairn_binary(full_size_jobs SOURCES full_size/jobs_main.cc DEPS cairn_jobs_model nlohmann_json::nlohmann_json)
