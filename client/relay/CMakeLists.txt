# Sends the payload of a bulk write once, for a member to forward (relay_sender.h).
cairn_library(cairn_client_relay
  SOURCES fan_out_switch.cc locality.cc relay_chooser.cc relay_sender.cc stall_detector.cc
  DEPS cairn_client_io)
