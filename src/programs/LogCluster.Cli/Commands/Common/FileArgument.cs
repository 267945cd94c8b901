namespace LogCluster.Cli.Commands.Common;

/// <summary>A file name on the command line, where <c>-</c> means stdin.</summary>
internal static class FileArgument
{
    public static string ReadText(string path) =>
        path == "-" ? TextFile.Read(Console.OpenStandardInput(), "The input") : TextFile.Read(path);
}
