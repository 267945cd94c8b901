using LogCluster.Core.Security;
using LogCluster.Protocol;

namespace LogCluster.Comparison.Scenarios;

/// <summary>Quotas, SCRAM users and delegation tokens on a cluster without security.</summary>
internal static class QuotaCalls
{
    private const double Ample = 1e9;

    public static void Add(CallList calls)
    {
        AddQuotas(calls);
        AddUsers(calls);
        calls.AddVersions("in plain text", 1, 3, (_, _) => new CreateDelegationTokenRequest());
        calls.AddVersions("in plain text", 1, 2, (_, _) => new RenewDelegationTokenRequest());
        calls.AddVersions("in plain text", 1, 2, (_, _) => new ExpireDelegationTokenRequest());
        calls.AddVersions("in plain text", 1, 3, (_, _) => new DescribeDelegationTokenRequest { Owners = null });
    }

    /// <param name="entity">Such as <c>user=a client-id</c>; a part without a name is the default.</param>
    /// <param name="rate">Null removes the quota.</param>
    private static AlterClientQuotasRequest Alter(string entity, string key = QuotaKeys.Produce, double? rate = Ample)
    {
        var entry = new AlterClientQuotasRequest.EntryData
        {
            Ops =
            [
                new()
                {
                    Key = key,
                    Value = rate ?? 0,
                    Remove = rate is null,
                },
            ],
        };
        foreach (var (type, name) in PartsOf(entity))
            entry.Entity.Add(new() { EntityType = type, EntityName = name });
        return new() { Entries = [entry] };
    }

    private static void AddQuotas(CallList calls)
    {
        calls.AddVersions("before any quota", 0, 1, (_, _) => Describe(""));
        foreach (
            var entity in new[]
            {
                "user=a",
                "user",
                "user=a client-id=c",
                "user client-id",
                "client-id=d user=d",
                "client-id=c",
                "ip=10.0.0.1",
                "ip",
                "",
                "user=",
                "team=a",
                "ip user",
            }
        )
        {
            calls.Add($"bytes of '{entity}'", 1, Alter(entity));
            calls.Add($"connections of '{entity}'", 0, Alter(entity, QuotaKeys.Connections));
        }

        foreach (var key in QuotaKeys.All.Append("other"))
        {
            foreach (var rate in new double?[] { 0, -1, 1.5, 1e30, 7, null })
                calls.Add($"{key} of {rate}", 1, Alter(key == QuotaKeys.Connections ? "ip=10.0.0.2" : "user=b", key, rate));
        }

        calls.Add("only validated", 1, Alter("user=v").With(request => request.ValidateOnly = true));
        calls.Add("a key twice", 1, Alter("user=a").With(request => request.Entries[0].Ops.Add(request.Entries[0].Ops[0])));
        calls.Add("an entity twice", 1, Alter("user=a").With(request => request.Entries.Add(request.Entries[0])));
        foreach (
            var filter in new[]
            {
                "",
                "user=a",
                "user",
                "user=*",
                "user=* client-id=c",
                "ip=*",
                "user=b",
                "team=a",
                "=a",
                "user user",
                "ip user",
            }
        )
        {
            calls.Add($"by '{filter}'", 0, Describe(filter));
            calls.Add($"strictly by '{filter}'", 1, Describe(filter).With(request => request.Strict = true));
        }

        foreach (var type in new sbyte[] { 1, 2, 3 })
            calls.Add($"a name with the match type {type}", 1, Describe("user=a").With(request => request.Components[0].MatchType = type));
    }

    private static void AddUsers(CallList calls)
    {
        calls.Add("before any user", 0, Users());
        foreach (
            var (name, mechanism, iterations) in new[]
            {
                ("a", 1, 4_096),
                ("a", 2, 16_384),
                ("b", 1, 4_096),
                ("", 1, 4_096),
                ("c", 3, 4_096),
                ("c", 1, 4_095),
                ("c", 1, 16_385),
            }
        )
            calls.Add($"'{name}' with mechanism {mechanism} and {iterations} iterations", 0, Set(name, mechanism, iterations));
        calls.Add("a user twice", 0, Set("a", 1, 5_000).With(request => request.Deletions.Add(new() { Name = "a", Mechanism = 2 })));
        foreach (var name in new[] { "a deletion", "the same deletion" })
            calls.Add(name, 0, new AlterUserScramCredentialsRequest { Deletions = [new() { Name = "b", Mechanism = 1 }] });
        calls.Add("of all", 0, new DescribeUserScramCredentialsRequest { Users = null });
        calls.Add("of an empty list", 0, Users());
        calls.Add("of known, deleted and repeated names", 0, Users("a", "b", "c", "c"));
    }

    private static AlterUserScramCredentialsRequest Set(string name, int mechanism, int iterations) =>
        new()
        {
            Upsertions =
            [
                new()
                {
                    Name = name,
                    Mechanism = (sbyte)mechanism,
                    Iterations = iterations,
                    Salt = new byte[16],
                    SaltedPassword = new byte[32],
                },
            ],
        };

    private static DescribeUserScramCredentialsRequest Users(params string[] names) =>
        new() { Users = [.. names.Select(name => new DescribeUserScramCredentialsRequest.UserName { Name = name })] };

    private static DescribeClientQuotasRequest Describe(string filter)
    {
        var request = new DescribeClientQuotasRequest();
        foreach (var (type, name) in PartsOf(filter))
            request.Components.Add(
                new()
                {
                    EntityType = type,
                    MatchType = name switch
                    {
                        null => 1,
                        "*" => 2,
                        _ => 0,
                    },
                    Match = name == "*" ? null : name,
                }
            );
        return request;
    }

    private static IEnumerable<(string Type, string? Name)> PartsOf(string text) =>
        text.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Select(part => part.Split('='))
            .Select(part => (part[0], part.ElementAtOrDefault(1)));
}
