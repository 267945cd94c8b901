using LogCluster.Admin.Connections;

namespace LogCluster.Cli.Output;

/// <summary>The exit codes of logctl, which the help describes.</summary>
internal static class ExitCode
{
    public const int Done = 0;

    /// <summary>The command failed, or its check found damage.</summary>
    public const int Failed = 1;

    /// <summary>The command line is wrong, and nothing was done.</summary>
    public const int WrongCommandLine = 2;
}

/// <summary>A command failed. The message is one sentence for the user, printed to stderr without a stack trace; exit code 1.</summary>
internal sealed class LogctlException(string message) : AdminException(message);

/// <summary>Thrown for an invalid command line; results in exit code 2.</summary>
internal sealed class WrongCommandLineException(string message) : Exception(message);
