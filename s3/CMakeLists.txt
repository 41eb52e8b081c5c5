# S3's encodings and HTTP, which know nothing of the cluster.
cairn_library(cairn_s3_wire
  SOURCES wire/aws_chunks.cc wire/digests.cc wire/errors.cc wire/payload.cc wire/request.cc wire/signature.cc wire/text.cc wire/xml.cc
          wire/form.cc http/exchange.cc rules/bucket_policy.cc rules/cors.cc rules/form_policy.cc rules/lifecycle.cc
          rules/readers.cc wire/hash_thread.cc load/memory_budget.cc
  DEPS cairn_common cairn_proto fmt::fmt Boost::headers OpenSSL::Crypto PkgConfig::isal pugixml::pugixml nlohmann_json::nlohmann_json)
cairn_library(cairn_s3_server SOURCES http/certificate_files.cc http/server.cc DEPS cairn_s3_wire cairn_http)

# Objects as files (store/), and S3's operations on them (api/).
cairn_library(cairn_s3
  SOURCES store/cluster.cc store/content.cc store/names.cc store/objects.cc store/uploads.cc store/volume.cc
          store/attributes.cc store/bucket_settings.cc store/empty_bucket.cc store/parts.cc load/transfer_buffer.cc
          api/buckets.cc api/call.cc api/deletes.cc api/gateway.cc api/listings.cc api/metadata.cc api/multipart.cc api/properties.cc
          api/reads.cc api/routes.cc api/writes.cc api/acls.cc api/doorkeeper.cc api/forms.cc api/requester.cc api/settings.cc
          expiry.cc upkeep.cc
  DEPS cairn_s3_server cairn_client cairn_metrics)

cairn_daemon(cairn-s3 SOURCES main.cc DEPS cairn_s3 cairn_command_pages cairn_config cairn_metrics_endpoint cairn_version)
cairn_cold_code(cairn-s3)
