using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;

namespace LogCluster.Admin.DesiredState;

/// <summary>
/// The changes that make a cluster match a <see cref="ClusterState"/>, in the order in which they apply. The planners fill it. It runs its
/// stages one after another, and the steps of a stage concurrently.
/// </summary>
public sealed class StatePlan
{
    /// <summary>The number of concurrent requests, which lets the controller commit several changes with one flush.</summary>
    private const int RequestsMax = 16;

    private readonly List<Step[]> _stages = [];

    /// <summary>All changes, including those that an <see cref="Obstacles">obstacle</see> prevents.</summary>
    public IReadOnlyList<ResourceChange> Changes => [.. _stages.SelectMany(stage => stage).SelectMany(step => step.Changes)];

    public List<PlanWarning> Warnings { get; } = [];

    /// <summary>The reasons why the plan cannot be applied.</summary>
    public List<AdminException> Obstacles { get; } = [];

    /// <summary>Applies the changes, and stops at the first failure. A new plan then contains only the remaining changes.</summary>
    /// <param name="onApplied">Receives each completed change, in the order of the plan.</param>
    public async Task ApplyAsync(Action<ResourceChange> onApplied)
    {
        Invariant.Check(Obstacles.Count == 0);
        foreach (var steps in _stages.SelectMany(stage => stage.Chunk(RequestsMax)))
        {
            var running = Array.ConvertAll(steps, step => step.ApplyAsync());
            try
            {
                await Task.WhenAll(running);
            }
            finally
            {
                foreach (var (step, _) in steps.Zip(running).Where(one => one.Second.IsCompletedSuccessfully))
                    step.Changes.ForEach(onApplied);
            }
        }
    }

    /// <summary>Appends a stage of independent steps.</summary>
    internal void Add(params IEnumerable<Step> steps) => _stages.Add([.. steps]);

    internal void Reject(string reason) => Obstacles.Add(new(reason));

    /// <summary>Runs independent checks concurrently. It records their warnings, and each rejection as an obstacle.</summary>
    internal async Task CheckAsync<T>(IEnumerable<T> subjects, Func<T, Task<IEnumerable<PlanWarning>>> check)
    {
        foreach (var some in subjects.Chunk(RequestsMax))
        {
            foreach (var (warnings, obstacle) in await Task.WhenAll(some.Select(RunAsync)))
            {
                Warnings.AddRange(warnings);
                if (obstacle is not null)
                    Obstacles.Add(obstacle);
            }
        }

        async Task<(IEnumerable<PlanWarning>, AdminException?)> RunAsync(T subject)
        {
            try
            {
                return (await check(subject), null);
            }
            catch (AdminException e) when (e is not (NoBrokerException or { Fault: AdminFault.NoController }))
            {
                return ([], e);
            }
        }
    }

    /// <inheritdoc cref="CheckAsync"/>
    internal Task ValidateAsync<T>(IEnumerable<T> subjects, Func<T, Task> validate) => CheckAsync(subjects, async subject =>
        {
            await validate(subject);
            return [];
        });

    /// <summary>Changes that are applied together, usually by one request.</summary>
    internal sealed record Step(List<ResourceChange> Changes, Func<Task> ApplyAsync);
}

/// <summary>The change of one resource, with the old and new value of each affected field.</summary>
/// <param name="Kind">A lower-case noun, such as "topic".</param>
public sealed record ResourceChange(string Kind, string Name, ResourceAction Action, IReadOnlyList<Difference> Fields)
{
    public string Resource => $"{Kind}/{Name}";

    /// <summary>Lists the keys whose values differ between two tables, in the order of the keys.</summary>
    internal static List<Difference> Between<T>(
        IReadOnlyDictionary<string, T> current,
        IReadOnlyDictionary<string, T> wanted,
        Func<T, T, bool> areEqual,
        Func<T, string> textOf
    ) =>
        [
            .. from key in current.Keys.Union(wanted.Keys, StringComparer.Ordinal).Order(StringComparer.Ordinal)
            let inCurrent = current.ContainsKey(key)
            let inWanted = wanted.ContainsKey(key)
            where !inCurrent || !inWanted || !areEqual(current[key], wanted[key])
            select new Difference(key, inCurrent ? textOf(current[key]) : null, inWanted ? textOf(wanted[key]) : null),
        ];
}

public enum ResourceAction
{
    Create,
    Update,
    Delete,

    /// <summary>Sets a password that cannot be read back, and so may already be in effect. It does not count as drift.</summary>
    Set,
}
