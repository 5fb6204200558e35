"""Real lenders, borrowers and images for the conformance tests."""
