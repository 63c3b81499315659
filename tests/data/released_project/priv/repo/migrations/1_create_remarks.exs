defmodule Shop.Repo.Migrations.CreateRemarks do
  use Ecto.Migration

  def change do
    create table(:remarks) do
      add :note_id, references(:notes, on_delete: :nothing)
    end

    create table(:stickers) do
      add :note_id, references(:labels)
    end
  end
end
