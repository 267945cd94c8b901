namespace LogCluster.Harness.Processes;

/// <summary>The result of a command of <c>logcluster</c> that exits by itself.</summary>
public sealed record Command(int ExitCode, string Output, string Errors)
{
    public static async Task<Command> RunAsync(string[] args, params (string Name, string Value)[] environment)
    {
        var variables = environment.Select(variable => $"{variable.Name}={variable.Value}");
        var (exitCode, output, errors) = await new Tool("env", [.. variables, Executables.Server, .. args]).TryAsync();
        return new Command(exitCode, output, errors);
    }
}
