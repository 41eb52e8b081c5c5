# The client of etcd's v3 API.
cairn_library(cairn_etcd
  SOURCES etcd_channel.cc etcd_client.cc etcd_links.cc etcd_member.cc etcd_options.cc member_choice.cc
  DEPS cairn_etcd_proto cairn_daemon cairn_net PkgConfig::grpcpp PkgConfig::httplib OpenSSL::Crypto)
