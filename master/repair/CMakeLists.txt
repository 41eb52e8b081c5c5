# Parts of the repair loop; they belong to the libraries of the folder above.
