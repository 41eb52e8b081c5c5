cairn_pytest(scripts_long_test test_long.py)
cairn_pytest(scripts_progress_test test_progress.py)
cairn_pytest(scripts_report_test test_report.py)
cairn_pytest(scripts_version_test test_version.py)
