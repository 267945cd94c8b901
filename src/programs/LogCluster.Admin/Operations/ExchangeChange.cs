using LogCluster.Admin.Exchanges;

namespace LogCluster.Admin.Operations;

/// <summary>Creates an exchange on a topic, or changes its bindings.</summary>
public sealed class ExchangeChange(AdminClient admin, string name)
{
    private readonly ExchangeClient _client = new(admin);

    /// <summary>Plans the creation, and returns it with the settings of the new topic.</summary>
    public async Task<(Dictionary<string, string> Settings, ChangePlan Plan)> PlanCreationAsync(
        string type,
        string[] bindings,
        int? partitions,
        IReadOnlyList<KeyValuePair<string, string>> config
    ) =>
        (
            await _client.CreateAsync(name, type, bindings, partitions, config, validateOnly: true),
            new([new($"Exchange {name}", Now: null, type)], () => _client.CreateAsync(name, type, bindings, partitions, config))
        );

    public Task<ChangePlan> PlanBindingsAsync(string[] bindings, bool adds) =>
        ChangePlan.ValidateAsync(
            [.. bindings.Select(binding => new Difference($"Binding of {name}", adds ? null : binding, adds ? binding : null))],
            validateOnly => _client.ChangeBindingsAsync(name, bindings, adds, validateOnly)
        );
}
