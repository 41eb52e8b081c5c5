# `mkdocs build` renders the manual into build/manual. Its menu is the list in docs/README.md.
site_name: Cairn manual
site_dir: build/manual
strict: true
# The pages are read from a disk, without a web server or a network. MkDocs' own themes cannot search there.
use_directory_urls: false
theme:
  name: null
  custom_dir: scripts/manual
  static_templates: [search.html]
hooks: [scripts/manual/hooks.py]
markdown_extensions:
  - sane_lists
