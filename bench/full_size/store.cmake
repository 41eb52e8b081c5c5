cairn_binary(full_size_store SOURCES full_size/store.cc DEPS cairn_chunkserver cairn_chunk_store nlohmann_json::nlohmann_json)
cairn_add_test(full_size_store_test COMMAND full_size_store --size 700 --check)
