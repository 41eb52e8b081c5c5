# What the HTTP servers of the daemons (metrics, console) have in common: bounds on what a peer can take.
cairn_library(cairn_http SOURCES bounded_server.cc connections.cc DEPS cairn_net PkgConfig::httplib)
