# Parts of the repair loop; they belong to the libraries of the folder above.
target_sources(cairn_master_core PRIVATE chunk_loss.cc hung_servers.cc)
