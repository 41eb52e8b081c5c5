# The Kubernetes driver. It clones and walks trees with the CLI's code.
cairn_library(cairn_csi_ids SOURCES rpc/volume_id.cc DEPS cairn_common fmt::fmt OpenSSL::Crypto)
cairn_binary(cairn-csi
  SOURCES controller/builder.cc controller/catalog.cc controller/controller.cc controller/cuts.cc controller/janitor.cc
          controller/room.cc node/binds.cc node/lost_mounts.cc node/mount_keeper.cc node/node.cc node/programs.cc
          rpc/server.cc main.cc
  DEPS cairn_cli cairn_client cairn_csi_ids cairn_csi_proto cairn_http cairn_metrics_endpoint cairn_version)
cairn_cold_code(cairn-csi)
