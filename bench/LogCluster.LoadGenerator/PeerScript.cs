using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>Runs a script that starts or stops another broker, and takes its port from the environment.</summary>
internal static class PeerScript
{
    public static void Run(string script, int port, string[] args)
    {
        var start = new ProcessStartInfo(script, args) { UseShellExecute = false, RedirectStandardOutput = true };
        start.Environment["PORT"] = port.ToString(CultureInfo.InvariantCulture);
        using var process = Process.Start(start)!;
        process.WaitForExit();
        if (process.ExitCode != 0)
            throw new InvalidOperationException($"{script} {string.Join(' ', args)} failed with exit code {process.ExitCode}");
    }
}
