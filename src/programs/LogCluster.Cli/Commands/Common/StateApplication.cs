using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DesiredState;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Plans and applies a file for <c>apply</c>, <c>topics apply</c> and <c>users apply</c>, which only print differently.</summary>
internal sealed class StateApplication
{
    /// <summary>The number of obstacles in an error message. One wrong default can cause an obstacle for every topic.</summary>
    private const int ObstaclesShownMax = 20;

    public Option<string?> Wait { get; } =
        Parameter.WithValue<string?>("--wait", "DURATION", "How long to wait for brokers that are still starting (90s, 5m).");

    public Option<bool> Execute { get; } = ExecuteOption.CreateForDeletions();

    public Option<bool> Force { get; } =
        new("--force") { Description = "Delete a resource's only ACLs on a cluster that hides its authorizer settings." };

    /// <summary>Describes why a plan cannot be applied, one obstacle per line.</summary>
    public static string Describe(IReadOnlyList<AdminException> obstacles) =>
        string.Join('\n', obstacles.Take(ObstaclesShownMax).Select(Advice.Explain))
        + (obstacles.Count > ObstaclesShownMax ? $"\nThere are {obstacles.Count - ObstaclesShownMax} more errors." : "");

    /// <summary>Applies the change, unless this is a dry run or <c>--execute</c> is missing. Returns the plan, for its warnings.</summary>
    /// <param name="file">The file's path, against which password files are resolved.</param>
    /// <param name="show">Prints the changes, also after a failure in the middle. Its second argument says what became of them.</param>
    public async Task<StatePlan> RunAsync(
        CommandContext context,
        StateChange change,
        string file,
        Action<IReadOnlyList<ResourceChange>, ApplyOutcome> show
    )
    {
        var delay = new RetryDelay(TimeProvider.System, context.Get(Wait) is { } text ? WaitOption.Parse(text) : TimeSpan.Zero);
        var applied = new List<ResourceChange>();
        var hasBegun = false;
        try
        {
            var plan = await WaitOption.RetryAsync(delay, PlanAndApplyAsync, IsTransient);
            show(hasBegun ? applied : plan.Changes, hasBegun ? ApplyOutcome.Applied : ApplyOutcome.Previewed);
            return plan;
        }
        catch (Exception e) when (hasBegun && e is AdminException or IOException)
        {
            show(applied, ApplyOutcome.Interrupted);
            throw new LogctlException(
                $"{Advice.Explain(e)}\nThe file is only partly applied. Fix the cause, and repeat the command for the remaining changes."
            );
        }

        async Task<StatePlan> PlanAndApplyAsync()
        {
            var plan = await change.PlanAsync(secret => ReadSecret(secret, file));
            if (plan.Obstacles.Count > 0)
                throw new LogctlException($"{Describe(plan.Obstacles)}{(hasBegun ? "" : "\nNothing was changed.")}")
                {
                    Error = plan.Obstacles.TrueForAll(IsTransient) ? plan.Obstacles[0].Error : ErrorCode.None,
                };
            if (ExecuteOption.Applies(context, Execute, plan.Warnings))
            {
                hasBegun = true;
                await plan.ApplyAsync(applied.Add);
            }
            else if (hasBegun)
            {
                throw new LogctlException("The remaining changes now delete data, and require --execute.");
            }

            return plan;
        }
    }

    private static bool IsTransient(AdminException fault) =>
        fault.Fault is AdminFault.NoController or AdminFault.QueuesUnavailable
        || fault.Error is ErrorCode.InvalidReplicationFactor or ErrorCode.NotController or ErrorCode.RequestTimedOut;

    private static string ReadSecret(SecretReference secret, string file)
    {
        if (secret is SecretReference.InVariable(var name))
            return Environment.GetEnvironmentVariable(name) is { Length: > 0 } password
                ? password
                : throw new LogctlException($"The environment variable {name} is not set. Set it to the password, or remove passwordEnv.");
        var path = Path.Combine(Path.GetDirectoryName(Path.GetFullPath(file))!, ((SecretReference.InFile)secret).Path);
        try
        {
            return NewPassword.ReadFile(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new LogctlException($"Cannot read a passwordFile: {e.Message}");
        }
    }
}

internal enum ApplyOutcome
{
    Previewed,
    Applied,

    /// <summary>The listed changes are applied, and then a failure has stopped the rest.</summary>
    Interrupted,
}
