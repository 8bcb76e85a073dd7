"""What every call needs: connections, retries, request ids, the session, and local mode."""
