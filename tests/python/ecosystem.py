"""Current versions of the libraries that use fsspec. scripts/python-ecosystem runs this file."""

import dask.dataframe
import duckdb
import pandas
import pyarrow.parquet
import pytest
import zarr
from cairn.fs import CairnFileSystem
from fsspec.tests import abstract

ROWS = pandas.DataFrame({"year": [2025, 2026] * 50, "amount": range(100)})


class TestAbstract(abstract.AbstractCopyTests, abstract.AbstractGetTests, abstract.AbstractPutTests,
                   abstract.AbstractOpenTests, abstract.AbstractPipeTests, abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self, servers):
        return CairnFileSystem(auto_mkdir=True)

    @pytest.fixture
    def fs_path(self, tmp_path):
        return str(tmp_path)


def test_pyarrow_and_duckdb_read_a_linked_partition(servers):
    fs = CairnFileSystem()
    ROWS.to_parquet("cairn:///sales", partition_cols=["year"])
    fs.mv("/sales/year=2025", "/archive")
    fs.connection.symlink("../archive", "/sales/year=2025")
    assert pyarrow.parquet.read_table("/sales", filesystem=fs).num_rows == 100
    duckdb.register_filesystem(fs)
    assert duckdb.sql("select sum(amount) from 'cairn:///sales/*/*.parquet'").fetchone() == (4950,)


def test_zarr_stores_an_array_at_a_new_path(servers):
    zarr.create_array("cairn:///new/grid", shape=(20, 20), chunks=(5, 5), dtype="i4")[:] = 7
    assert zarr.open_array("cairn:///new/grid")[:].sum() == 2800


def test_dask_writes_and_reads_partitions(servers):
    dask.dataframe.from_pandas(ROWS, npartitions=4).to_parquet("cairn:///parts")
    assert dask.dataframe.read_parquet("cairn:///parts").amount.sum().compute() == 4950
