# The troubles of a site around the cluster. These tests mostly wait.
foreach(name network hosts etcd files input)
  cairn_pytest(site_${name}_test test_${name}.py TIMEOUT 900 LABELS cluster fuse)
endforeach()
