#include "master/etcd/etcd_options.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <memory>
#include <sstream>

#include "common/input_text.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxEtcdEndpoints = 15;

Status BadEtcdOption(const std::string& message) { return {StatusCode::kInvalidArgument, message}; }

Result<std::string> ReadPemFile(const std::string& flag, const std::string& path) {
  if (path.empty()) return std::string();
  auto text = ReadTextFile(path);
  if (!text.ok()) return BadEtcdOption(flag + ": " + text.status().message());
  return text;
}

// The first object of its type in `text`, or null.
template <typename T>
std::shared_ptr<T> ParsePem(const std::string& text, T* (*read)(BIO*, T**, pem_password_cb*, void*),
                            void (*release)(T*)) {
  const std::shared_ptr<BIO> input(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free);
  const auto no_password = [](char*, int, int, void*) {
    return -1;
  };  // OpenSSL's default asks at the terminal
  return {read(input.get(), nullptr, no_password, nullptr), release};
}

// gRPC would report all of these as a failure to connect.
Status CheckPem(const EtcdOptions& options, const EtcdCredentials& pem) {
  if (!options.ca_file.empty() && !ParsePem(pem.ca, PEM_read_bio_X509, X509_free))
    return BadEtcdOption("--etcd-cacert: " + options.ca_file + " holds no certificate in PEM format");
  if (options.cert_file.empty()) return Status::Ok();
  const auto cert = ParsePem(pem.cert, PEM_read_bio_X509, X509_free);
  if (!cert)
    return BadEtcdOption("--etcd-cert: " + options.cert_file + " holds no certificate in PEM format");
  const auto key = ParsePem(pem.key, PEM_read_bio_PrivateKey, EVP_PKEY_free);
  if (!key)
    return BadEtcdOption("--etcd-key: " + options.key_file +
                         " holds no unencrypted private key in PEM format");
  if (X509_check_private_key(cert.get(), key.get()) != 1)
    return BadEtcdOption("--etcd-key: " + options.key_file + " is not the key of the certificate " +
                         options.cert_file);
  if (X509_cmp_current_time(X509_get0_notAfter(cert.get())) < 0)
    return BadEtcdOption("--etcd-cert: the certificate " + options.cert_file + " has expired");
  return Status::Ok();
}

}  // namespace

Result<EtcdEndpoints> ParseEtcdEndpoints(const EtcdOptions& options) {
  EtcdEndpoints parsed{.tls = !options.ca_file.empty() || !options.cert_file.empty() ||
                              !options.key_file.empty()};
  std::string list;
  for (const std::string& entry : options.endpoints) list += entry + " ";
  std::ranges::replace(list, ',', ' ');
  std::istringstream words(list);
  bool plain = false;
  for (std::string word; words >> word;) {
    std::string_view rest = word;
    const bool https = rest.starts_with("https://");
    if (https || rest.starts_with("http://")) {
      (https ? parsed.tls : plain) = true;
      rest.remove_prefix(rest.find("//") + 2);
      if (rest.ends_with('/')) rest.remove_suffix(1);
    }
    const auto address = net::ParseHostPort(rest, kDefaultEtcdPort);
    if (!address.ok()) return BadEtcdOption("--etcd: " + address.status().message());
    if (address->host.empty() || address->port == 0 ||
        address->host.find_first_of("/[]") != std::string::npos)
      return BadEtcdOption("--etcd: '" + word + "' is not HOST:PORT");
    if (std::ranges::count(parsed.addresses, *address) > 0)
      return BadEtcdOption("--etcd lists " + address->ToString() + " twice");
    if (parsed.addresses.size() == kMaxEtcdEndpoints)
      return BadEtcdOption("--etcd takes at most " + std::to_string(kMaxEtcdEndpoints) + " members");
    parsed.addresses.push_back(*address);
  }
  if (parsed.addresses.empty())
    return BadEtcdOption("--etcd needs the HOST:PORT of at least one etcd member");
  if (plain && parsed.tls)
    return BadEtcdOption("--etcd: http:// does not go with https:// or with certificates");
  return parsed;
}

Result<EtcdCredentials> ReadEtcdCredentials(const EtcdOptions& options) {
  if (options.cert_file.empty() != options.key_file.empty())
    return BadEtcdOption("--etcd-cert and --etcd-key must be given together");
  EtcdCredentials pem;
  CAIRN_ASSIGN_OR_RETURN(pem.ca, ReadPemFile("--etcd-cacert", options.ca_file));
  CAIRN_ASSIGN_OR_RETURN(pem.cert, ReadPemFile("--etcd-cert", options.cert_file));
  CAIRN_ASSIGN_OR_RETURN(pem.key, ReadPemFile("--etcd-key", options.key_file));
  const Status valid = CheckPem(options, pem);
  ERR_clear_error();  // a queued error would fail this thread's next TLS operation
  CAIRN_RETURN_IF_ERROR(valid);
  return pem;
}

Status CheckEtcdOptions(const EtcdOptions& options) {
  CAIRN_RETURN_IF_ERROR(ParseEtcdEndpoints(options).status());
  return ReadEtcdCredentials(options).status();
}

}  // namespace cairn::master
