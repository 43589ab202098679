# The documentation website. Build it with scripts/docs, which first copies the pages into docs_dir.
site_name: Concerto
site_description: Distributed matrix factorization for recommender systems
docs_dir: build/docs/source
site_dir: build/docs/site
use_directory_urls: false

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, navigation.sections, search.highlight, search.suggest]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
extra_css: [docs/site.css]

plugins:
  - search:
      separator: '[\s\-.,=()]+'

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true}

validation:
  absolute_links: warn
  anchors: warn
  omitted_files: warn
  unrecognized_links: warn

# Linked source files, and notes that are kept next to the code.
not_in_nav: |
  *.*.md
  /LICENSE.md
  /kernels/
  /launcher/
  /python/
  /src/
  /tests/

nav:
  - Home: README.md
  - Getting started:
      - docs/installing.md
      - Shop tutorial: docs/shop.md
      - MovieLens tutorial: docs/tutorial.md
      - Job tutorial: docs/job-tutorial.md
      - docs/settings.md
      - docs/concepts.md
      - docs/migrating.md
      - docs/troubleshooting.md
      - docs/results.md
  - Data:
      - docs/data.md
      - docs/files.md
      - docs/events.md
      - docs/parquet.md
      - docs/s3.md
  - Training:
      - docs/training.md
      - docs/evaluation.md
      - docs/auto.md
      - docs/softmax.md
      - docs/features.md
      - docs/tuning.md
      - docs/configuration.md
      - configs/README.md
      - docs/checkpoints.md
      - docs/resources.md
      - docs/gpu.md
  - Using a model:
      - docs/recommending.md
      - docs/embeddings.md
      - docs/updating.md
      - docs/serving.md
      - docs/writes.md
      - docs/python.md
      - docs/python-training.md
      - docs/library.md
  - Production:
      - docs/nightly.md
      - docs/versions.md
      - docs/monitoring.md
      - docs/security.md
      - docs/access.md
      - docs/encryption.md
  - Clusters:
      - docs/several-machines.md
      - docs/sizing.md
      - docs/clusters.md
      - docs/spark.md
      - docs/jobs.md
      - docs/failures.md
      - docs/consistency.md
      - docs/adapting.md
      - docs/comparing-levels.md
      - docs/guarantees.md
  - Reference:
      - docs/reference/commands.md
      - docs/exit-status.md
      - docs/reference/keys.md
      - docs/reference/solvers.md
      - docs/reference/python.md
      - docs/report.md
  - Development:
      - ARCHITECTURE.md
      - CONTRIBUTING.md
      - bench/README.md
      - bench/results/README.md
      - CHANGELOG.md
