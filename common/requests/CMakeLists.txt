# What client and master know about each request of a session.
cairn_library(cairn_request_traits SOURCES request_traits.cc DEPS cairn_proto)
