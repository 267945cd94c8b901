using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Security;
using LogCluster.Core.Security;
using LogCluster.Rules.Patterns;

namespace LogCluster.Admin.DesiredState;

/// <summary>
/// Plans virtual hosts, policies, exchanges, queues and bindings. The node validates and imports the new entries as RabbitMQ definitions,
/// so its rules are not repeated here. A virtual host is never pruned, because that would delete resources with any name.
/// </summary>
internal sealed class AmqpPlanner(PlanContext context, Dictionary<AmqpSection, List<JsonObject>> wanted)
{
    /// <summary>Few enough queues that their topics are created within the timeout of one call.</summary>
    private const int EntriesPerImport = 100;

    private readonly ManagementClient _api = new(context.Admin.Cluster);
    private readonly List<Entry> _imports = [];
    private readonly List<Entry> _deletions = [];

    private StatePlan Plan => context.Plan;

    public async Task PlanAsync()
    {
        var hasEntries = wanted.Values.Any(entries => entries.Count > 0);
        if (!hasEntries && (wanted.Count == 0 || !context.IsPruning))
            return;
        var current = await AmqpDefinitions.ReadAsync(_api, initializes: hasEntries);
        if (current is null)
        {
            if (hasEntries)
                Plan.Reject("The file has AMQP resources, but the cluster does not serve AMQP. To enable it, set amqp.listeners.");
            return;
        }

        foreach (var section in AmqpSection.All.Where(wanted.ContainsKey))
            Compare(section, current);
        RejectDanglingBindings();
        if (context.Validates)
            await ValidateAsync();
        var queues =
            _imports.Exists(one => one.Section == AmqpSection.Policies) || _deletions.Count > 0 ? await _api.QueuesAsync(null) : [];
        ForecastPolicies(current, queues);
        foreach (var section in _imports.GroupBy(entry => entry.Section))
        {
            // A policy must not apply for a moment to queues that one with a higher priority takes over.
            foreach (var some in section.OrderByDescending(entry => PriorityOf(entry.Definition)).Chunk(EntriesPerImport))
                Plan.Add(
                    new StatePlan.Step([.. some.Select(one => one.Change)], () => _api.ChangeAsync("POST", ["definitions"], BodyOf(some)))
                );
        }

        await PlanDeletionsAsync(current, queues);
    }

    private static long PriorityOf(JsonObject entry) => (long?)entry["priority"] ?? 0;

    private static JsonObject BodyOf(IEnumerable<Entry> entries) =>
        new(
            entries.GroupBy(
                entry => entry.Section.Id,
                (id, ofSection) =>
                    KeyValuePair.Create<string, JsonNode?>(id, new JsonArray([.. ofSection.Select(entry => entry.Definition.DeepClone())])),
                StringComparer.Ordinal
            )
        );

    /// <summary>Omits the fields of a new or deleted resource that have their usual values.</summary>
    private static List<Difference> Notable(List<Difference> fields) =>
        fields.FindAll(field =>
            (field.Subject, field.Now ?? field.After)
                is not (("durable", _) or ("destination_type", "queue") or (_, ""))
                    and not
                    ("auto_delete" or "internal", "false")
        );

    private void Compare(AmqpSection section, AmqpDefinitions current)
    {
        var existing = current.AllOf(section).ToLookup(section.KeyOf, StringComparer.Ordinal);
        foreach (var entry in wanted[section])
        {
            var found = existing[section.KeyOf(entry)].FirstOrDefault();
            var (title, fields) = (section.TitleOf(entry), section.Compare(found, entry));
            if (found is null)
            {
                _imports.Add(new(section, entry, new(section.Kind, title, ResourceAction.Create, Notable(fields))));
            }
            else if (fields.Count > 0)
            {
                _imports.Add(new(section, entry, new(section.Kind, title, ResourceAction.Update, fields)));
                if (_imports[^1].IsImpossible)
                    Plan.Reject(
                        $"The {section.Kind} {title} exists with another {fields[0].Subject}, which AMQP cannot change. Use a policy, or "
                            + $"delete the {section.Kind} first."
                    );
            }
        }

        var listed = wanted[section].Select(section.KeyOf).ToHashSet(StringComparer.Ordinal);
        _deletions.AddRange(
            from entry in section == AmqpSection.VirtualHosts ? [] : current.DeclaredOf(section)
            where context.Prunes(section.NameOf(entry)) && !listed.Contains(section.KeyOf(entry))
            select new Entry(section, entry, context.Prune(section.Kind, section.TitleOf(entry), Notable(section.Compare(entry, null))))
        );
    }

    private void RejectDanglingBindings()
    {
        var deleted = _deletions.Select(entry => entry.Identity).ToHashSet();
        foreach (var binding in wanted.GetValueOrDefault(AmqpSection.Bindings) ?? [])
        {
            foreach (var (kind, _, name) in AmqpDefinitions.EndsOf(binding).Where(deleted.Contains))
                Plan.Reject(
                    $"Pruning would delete the {kind} {name}, which the binding {AmqpSection.Bindings.TitleOf(binding)} requires. Add the "
                        + $"{kind} to the file, or remove the binding."
                );
        }
    }

    private async Task ValidateAsync()
    {
        var possible = _imports.FindAll(entry => !entry.IsImpossible);
        if (possible.Count == 0)
            return;
        var bySection = possible
            .GroupBy(entry => entry.Section.Id, StringComparer.Ordinal)
            .ToDictionary(one => one.Key, Enumerable.ToList, StringComparer.Ordinal);
        foreach (var refusal in (await _api.ChangeAsync("POST", ["definitions-check"], BodyOf(possible)))!.AsArray())
        {
            var change = bySection[$"{refusal!["section"]}"][(int)refusal["index"]!].Change;
            Plan.Reject($"The cluster rejects the {change.Kind} {change.Name}: {$"{refusal["reason"]}".TrimEnd('.')}.");
        }
    }

    /// <summary>Predicts the messages that the resulting policies remove from the existing queues.</summary>
    private void ForecastPolicies(AmqpDefinitions current, List<AmqpQueueRow> queues)
    {
        var section = AmqpSection.Policies;
        var changed = _imports.Concat(_deletions).Where(entry => entry.Section == section).Select(entry => entry.Definition).ToList();
        var before = current.AllOf(section);
        var after = before
            .ExceptBy(changed.Select(section.KeyOf), section.KeyOf, StringComparer.Ordinal)
            .Concat(_imports.Where(entry => entry.Section == section).Select(entry => entry.Definition))
            .ToList();
        foreach (var host in changed.Select(policy => $"{policy["vhost"]}").Distinct(StringComparer.Ordinal))
            Plan.Warnings.AddRange(PolicyForecast.Of(queues.FindAll(queue => queue.Vhost == host), In(host, before), In(host, after)));

        // The node's validation reports an invalid pattern.
        static List<PolicyForecast.Policy> In(string host, List<JsonObject> policies) =>
            [
                .. from policy in policies
                let pattern = BoundedRegex.TryParse($"{policy["pattern"]}", out var parsed, out _) ? parsed : null
                where $"{policy["vhost"]}" == host && pattern is not null
                select new PolicyForecast.Policy(
                    $"{policy["name"]}",
                    pattern,
                    $"{policy["apply-to"]}",
                    PriorityOf(policy),
                    policy["definition"]!.AsObject()
                ),
            ];
    }

    private async Task PlanDeletionsAsync(AmqpDefinitions current, List<AmqpQueueRow> queues)
    {
        if (_deletions.Count == 0)
            return;
        var deleted = _deletions.Select(entry => entry.Identity).ToHashSet();
        Plan.Warnings.AddRange(
            from queue in queues
            where deleted.Contains((AmqpSection.Queues.Kind, queue.Vhost, queue.Name))
            select new PlanWarning.QueueDeleted(
                queue.Name,
                queue.Figures.Ready + queue.Figures.Unacknowledged,
                queue.Figures.Consumers ?? 0
            )
        );
        Plan.Warnings.AddRange(
            from entry in _deletions
            where (string?)entry.Definition["type"] == "x-delayed-message"
            select new PlanWarning.DelayedMessagesDeleted(entry.Identity.Name)
        );
        Plan.Warnings.AddRange(
            from binding in current.AllOf(AmqpSection.Bindings).Except(_deletions.Select(entry => entry.Definition))
            where AmqpDefinitions.EndsOf(binding).Any(deleted.Contains)
            select new PlanWarning.BindingDeleted($"{binding["source"]}", $"{binding["destination"]}")
        );
        await Plan.ValidateAsync(context.Validates ? _deletions : [], RequirePermissionAsync);

        // Only the list of bindings has the keys that identify them in a path.
        var bindings = (await _api.GetAsync("bindings"))!
            .AsArray()
            .Cast<JsonObject>()
            .ToLookup(AmqpSection.Bindings.KeyOf, StringComparer.Ordinal);
        foreach (var section in _deletions.GroupBy(entry => entry.Section).Reverse())
        {
            // Lower priorities go first, so that no policy applies for a moment before its own deletion.
            foreach (var stage in section.GroupBy(entry => PriorityOf(entry.Definition)).OrderBy(stage => stage.Key))
                Plan.Add(stage.Select(entry => new StatePlan.Step([entry.Change], () => DeleteAsync(entry))));
        }

        async Task DeleteAsync(Entry entry)
        {
            var (section, found) = (entry.Section, entry.Definition);
            if (section != AmqpSection.Bindings)
                await _api.ChangeAsync("DELETE", [section.Id, entry.Identity.Host, entry.Identity.Name]);
            foreach (var row in section == AmqpSection.Bindings ? bindings[section.KeyOf(found)] : [])
            {
                string[] ends = [$"{row["vhost"]}", "e", $"{row["source"]}", $"{row["destination_type"]}"[..1], $"{row["destination"]}"];
                await _api.ChangeAsync("DELETE", [section.Id, .. ends, $"{row["properties_key"]}"]);
            }
        }
    }

    private Task RequirePermissionAsync(Entry entry) =>
        entry.Section == AmqpSection.Queues || entry.Section == AmqpSection.Exchanges
            ? context.RequirePermissionAsync(
                AclOperation.Delete,
                entry.Section == AmqpSection.Queues ? PermissionScope.Queue : PermissionScope.Exchange,
                entry.Identity.Name,
                $"Deleting the {entry.Change.Kind} {entry.Change.Name}",
                entry.Identity.Host
            )
            : Task.CompletedTask;

    private sealed record Entry(AmqpSection Section, JsonObject Definition, ResourceChange Change)
    {
        public (string Kind, string Host, string Name) Identity => (Section.Kind, $"{Definition["vhost"]}", Section.NameOf(Definition));

        /// <summary>Whether it changes a queue or an exchange, whose properties are fixed.</summary>
        public bool IsImpossible =>
            Change.Action == ResourceAction.Update && Section != AmqpSection.Policies && Section != AmqpSection.VirtualHosts;
    }
}
