# Principals, certificates and capabilities: pure functions over OpenSSL.
cairn_library(cairn_security SOURCES capability.cc hmac.cc certificates.cc principal.cc principal_uri.cc x509.cc DEPS cairn_wire cairn_common OpenSSL::Crypto)
