using LogCluster.Admin.DesiredState;
using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;
using LogCluster.Wording.ClusterFiles;

namespace LogCluster.WebConsole.Api;

/// <summary>Exports the cluster file, and compares an uploaded file with the cluster. It changes nothing, and reads no secret.</summary>
internal static class ClusterFileApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/cluster-file", ExportAsync).WithSummary("The topics, users, ACLs, quotas and AMQP resources, as a YAML file.");
        api.MapPost("/cluster-file/preview", CompareAsync).AsPreview("Shows how the cluster differs from a file.");
    }

    private static Task<ExportedFile> ExportAsync(Session session) =>
        session.CallAsync(async admin => new ExportedFile(
            ClusterFileWriter.ToYaml(await new StateExport(admin, prefixes: []).ReadAsync(StateExport.Sections))
        ));

    private static Task<Preview> CompareAsync(Session session, UploadedFile body) =>
        session.CallAsync(async admin =>
        {
            var change = new StateChange(admin, Parse(body)) { PrunedPrefixes = body.IncludesUnlisted ? [""] : [] };
            var drift = await change.CompareAsync();
            return new Preview(
                [.. drift.Obstacles.Select(Advice.Explain), .. drift.Warnings.Select(WarningText.Of)],
                IsReady: drift is { Obstacles: [], Changes: [_, ..] },
                Moves: [],
                Changes: [.. drift.Changes.SelectMany(RowsOf)]
            );
        });

    private static ClusterState Parse(UploadedFile file)
    {
        try
        {
            return ClusterFileReader.Parse(TextFile.Read(new MemoryStream(file.Content), file.Name), file.Name);
        }
        catch (IOException e)
        {
            throw Input.BadRequest(e.Message);
        }
    }

    private static IEnumerable<Difference> RowsOf(ResourceChange change)
    {
        var title = $"{change.Action} {change.Resource}";
        return change.Fields.Select(field => field with { Subject = $"{title}: {field.Subject}" }).DefaultIfEmpty(new(title, null, null));
    }
}

public sealed record ExportedFile(string Yaml);

/// <summary>A cluster file to compare.</summary>
/// <param name="Name">A name that ends in .json selects JSON, and any other YAML.</param>
/// <param name="IncludesUnlisted">Whether resources that the file does not list count as differences.</param>
public sealed record UploadedFile(string Name, byte[] Content, bool IncludesUnlisted = false);
