# Principals, certificates and capabilities: pure functions over OpenSSL.
cairn_library(cairn_security SOURCES certificates.cc principal.cc principal_uri.cc x509.cc DEPS cairn_common OpenSSL::Crypto)
