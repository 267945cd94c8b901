using System.Runtime.InteropServices;

namespace LogCluster.Core.Security;

/// <summary>
/// Guards against a missing OpenSSL. On Linux, .NET loads OpenSSL at the first use of any cryptography, and aborts the process if it is
/// missing.
/// </summary>
public static class OpenSsl
{
    private static readonly Lazy<bool> IsPresent = new(() =>
        !OperatingSystem.IsLinux() || NativeLibrary.TryLoad("libssl.so.3", out _) || NativeLibrary.TryLoad("libssl.so.1.1", out _)
    );

    /// <summary>Throws <see cref="IOException"/> if OpenSSL is missing. Call it before the first use of cryptography.</summary>
    public static void Require()
    {
        if (!IsPresent.Value)
            throw new IOException("TLS and passwords need OpenSSL, but libssl.so.3 is missing: install libssl3 or openssl-libs.");
    }
}
